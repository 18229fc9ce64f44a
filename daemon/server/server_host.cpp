// The half of server_host that carries out the core's tasks. server_observation.cpp has the other.
#include "server/server_host.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <optional>

#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "core/assert.hpp"
#include "core/event.hpp"
#include "core/result.hpp"
#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/control/start_gate.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "server/foreign_timeline.hpp"
#include "server/restore_failures.hpp"
#include "server/unreplayed_wal.hpp"

namespace repld {

namespace {

constexpr duration exits_limit = std::chrono::seconds(30);

constexpr duration forget_slot_limit = std::chrono::seconds(5);
// Synchronous commits may be waiting for this standby. The check is repeated in the background.
constexpr duration check_before_follow_limit = std::chrono::milliseconds(500);
// Of a fast shutdown without progress. A standby loses nothing by an immediate one.
constexpr duration restart_stall_limit = std::chrono::seconds(10);
// The core answers every request, and each task has limits of its own.
constexpr duration change_limit = std::chrono::hours(24 * 365);

// Identifies the data, to see whether they were replaced; nothing when the disk does not answer.
// Looks at a folder inside: a data directory that is a mount point stays when its contents are
// exchanged.
task<std::optional<std::pair<dev_t, ino_t>>> data_identity(postgres::local_server& server) {
    const auto seen = std::make_shared<std::pair<dev_t, ino_t>>();
    std::function<result<void>()> look = [seen,
                                          path = server.settings().data_directory / "global"] {
        struct stat folder {};
        if (::stat(path.c_str(), &folder) != 0)
            return result<void>(error{errc::io, "the data directory does not exist"});
        *seen = {folder.st_dev, folder.st_ino};
        return result<void>();
    };
    const auto looked = co_await server.on_disk(std::move(look), look_limit);
    if (!looked) co_return std::nullopt;
    co_return *seen;
}

constexpr duration seal_limit = std::chrono::seconds(2);
// A leader that waits for flushes or for a new rule sees them soon.
constexpr duration quick_after_change = std::chrono::seconds(2);

server_task_done failed(const error& e) {
    return {.text = e.detail.empty() ? e.message : fmt::format("{}: {}", e.message, e.detail),
            .position = {},
            .failure = e};
}

server_task_done outcome(const result<void>& r) {
    return r ? server_task_done{0, true, "", std::nullopt} : failed(r.error());
}

// A standby that an operator made with pg_basebackup had its source's name and slot.
note was_copied(const postgres::observation& seen) {
    const auto has = postgres::conninfo::parse(seen.primary_conninfo);
    const auto name = has ? has->get("application_name") : std::nullopt;
    note n;
    n.level = severity::notice;
    n.name = "standby_follow";
    n.text = fmt::format(
        "the standby was streaming as \"{}\" through slot \"{}\", as a manual copy of another node "
        "does; it now uses its own name and slot",
        name.value_or("walreceiver"), seen.primary_slot_name);
    return n;
}

server_task_done not_a_member(node_id node) {
    return failed({errc::refused, fmt::format("node {} is not a member", node)});
}

}  // namespace

server_host::server_host(postgres::server_settings settings, server_host_context context)
    : executor_(context.host.loop.get_executor()),
      server_(executor_, std::move(settings)),
      context_(std::move(context)),
      copies_(server_, context_),
      tasks_(
          executor_, [this](const server_task& what) { return carry_out(what); },
          [this](duration limit) { return finish_disk_work(limit); }, context_.feed),
      rejoin_(server_, copies_, context_, last_, tasks_.progress()),
      left_wal_(server_, context_.cluster, context_.events.log),
      checkpoint_(server_),
      sessions_(server_, context_.events),
      missing_(executor_, server_),
      login_(server_, context_.events, [this] { return login_moment(); }),
      wake_(executor_) {}

void server_host::add_jobs(scheduler& jobs) {
    archive_gate_.add_jobs(jobs);
    left_archive_.add_jobs(jobs);
    paused_wal_.add_jobs(jobs);
    paused_upstream_.add_jobs(jobs, [this] { observe_soon(); });
    add_restore_command_job(jobs, server_, context_, last_);
    login_.add_jobs(jobs);
    jobs.add_once("clone cleanup", [this] { return copies_.sweep(); });
    jobs.add_once("lost rows cleanup", context_.clean_up_lost_rows);
}

void server_host::start() {
    server_.watch([this] { postmaster_died(); });
    // Shows at once that somebody starts or promotes the server.
    server_.watch_files([this] { observe_soon(); });
    archive_gate_.start();
    async::spawn(executor_, watch_loop());
}

void server_host::stop() {
    stopped_ = true;
    wake_.cancel();
    copies_.stop();
    tasks_.stop();
}

task<result<void>> server_host::finish_disk_work(duration limit) {
    if (!copies_.under_way()) {
        const auto copied = co_await copies_.finish_disk_work(limit);
        if (!copied) co_return copied;
    }
    co_return co_await server_.finish_disk_work(limit);
}

task<void> server_host::checkpoint_timeline() {
    const timeline_id now = last_.timeline;
    if (last_.core.state == server_state::primary && now != 0) co_await checkpoint_.ensure(now);
}

void server_host::run(std::uint64_t id, const server_task& what) {
    if (takes_it_down(what)) was_standby_ = false;
    left_wal_.begins(what);
    tasks_.run(id, what);
}

task<result<void>> server_host::change(change_server what) {
    context_.cluster.advance_clock();
    co_return co_await context_.cluster.request(what, change_limit);
}

task<result<void>> server_host::borrow(borrowed_step step) {
    REPLD_ASSERT(step != nullptr);
    const change_server what{.what = change_server::kind::borrow, .loan = ++last_loan_};
    loans_[what.loan] = std::move(step);
    // The core has to know that an operation is under way.
    co_await look();
    auto done = co_await change(what);
    loans_.erase(what.loan);
    co_return done;
}

task<result<std::vector<std::string>>> server_host::save_lost_data(rejoin_server t) {
    const auto lines = std::make_shared<std::vector<std::string>>();
    saving_ = lines;
    borrowed_step save = [this, t, lines](postgres::server_controller&) -> task<result<void>> {
        if (context_.cluster.leads()) co_return error{errc::refused, "this node is the primary"};
        *lines = co_await rejoin_.save_lost_data(t);
        co_return result<void>();
    };
    const auto done = co_await borrow(std::move(save));
    if (!done) co_return done.error();
    co_return *lines;
}

task<server_task_done> server_host::carry_out(const server_task& what) {
    if (!std::holds_alternative<fence_server>(what)) {
        co_await server_.await_exits(exits_limit);
        co_await context_.clean_up_lost_rows();
        co_await archive_gate_.prepare(what);
    }
    task<server_task_done> begun = std::visit([this](const auto& t) { return one(t); }, what);
    server_task_done done = co_await std::move(begun);
    // The core must know that the start was deferred before it learns of the failure.
    if (!done.ok && std::holds_alternative<start_standby>(what) &&
        !server_.gate().obstacle().empty())
        co_await look();
    co_return done;
}

// The tasks that give the server its role: frozen, started, promoted, pointed at an upstream.

task<server_task_done> server_host::one(freeze_server t) {
    if (last_.core.state == server_state::stopped || reads_lost_rows(last_)) {
        // The server does not run, so its settings file is changed for the next start.
        const std::filesystem::path directory = server_.settings().data_directory;
        std::function<result<void>()> empty = [directory]() -> result<void> {
            const auto version = directory / "PG_VERSION";
            std::error_code failed;
            const bool there = std::filesystem::exists(version, failed);
            if (failed) return platform::path_error("stat file", version, failed);
            if (!there) return {};
            auto written =
                postgres::write_auto_settings(directory, {{"primary_conninfo", std::string()}});
            const bool is_full = !written && written.error().kind == error_kind::disk_full;
            if (is_full && postgres::toggle_primary_conninfo(directory, "")) return {};
            return written;
        };
        const auto emptied = co_await server_.on_disk(std::move(empty), std::chrono::seconds(2));
        if (!emptied) co_return failed(emptied.error());
        // Somebody may have started it meanwhile, with the file as it was.
        const auto still = co_await server_.observe(look_limit);
        if (still.core.state == server_state::stopped) {
            auto end = co_await shutdown_position();
            if (!end) end = co_await left_wal_.find_again();
            co_return server_task_done{0, true, "", end};
        }
        error why{errc::refused, "PostgreSQL was started concurrently"};
        co_return failed(why);
    }
    const duration drain = t.drains ? drain_limit : duration::zero();
    const auto position = co_await server_.freeze(std::chrono::seconds(2), drain);
    if (!position) co_return failed(position.error());
    if (last_.gap_unknown) co_return server_task_done{0, true, last_.core.position_unknown, {}};
    server_task_done done{0, true, "", *position};
    if (server_.lacks_space())
        done.failure = error{errc::io, "the disk is full", "", "", error_kind::disk_full};
    co_return done;
}

task<server_task_done> server_host::one(start_standby t) {
    REPLD_ASSERT(t.upstream != context_.cluster.id());
    tasks_.progress().doing = server_activity::starting;
    // It waits for WAL that nobody sends, or has to be started with other settings.
    if (last_.core.state == server_state::starting || last_.core.state == server_state::standby) {
        auto stopped = co_await server_.stop(postgres::stop_mode::fast, restart_stall_limit);
        if (!stopped && stopped.error().code == errc::timed_out)
            stopped = co_await server_.stop(postgres::stop_mode::immediate, start_limit);
        if (!stopped) co_return failed(stopped.error());
    }
    const auto marks = co_await rejoin_.marks().find();
    if (!marks) co_return failed(marks.error());
    // Without a primary to complete it from, the start below refuses a half-rewound directory.
    if (marks->interrupted && t.upstream != 0) {
        tasks_.progress().doing = server_activity::rewinding;
        rejoin_server again;
        again.upstream = t.upstream;
        const cluster_state* const state = context_.cluster.state();
        again.allowed = state != nullptr ? state->settings.rejoin : rejoin_policy::follow;
        const auto finished = co_await rejoin_.run(again);
        if (!finished) co_return failed(finished.error());
        tasks_.progress().doing = server_activity::starting;
        const auto up = co_await start_from(t.upstream);
        if (!up) co_return failed(up.error());
        co_return server_task_done{0, true, *finished, std::nullopt};
    }
    if (marks->rewound && !marks->interrupted) {
        if (t.upstream == 0) {
            error why{errc::refused,
                      "the rewound server needs WAL from the primary, and there is no primary"};
            co_return failed(why);
        }
        co_return outcome(co_await start_from(t.upstream));
    }
    const auto started = co_await server_.start_as_standby(start_limit);
    if (started) co_await look();
    co_return outcome(started);
}

task<server_task_done> server_host::one(restart_server t) {
    REPLD_ASSERT(context_.cluster.leads());
    tasks_.progress().doing = server_activity::restarting;
    const auto dead = co_await server_.fence(platform::boot_now(), "the postmaster exited");
    if (!dead) co_return failed(dead.error());
    const auto started = co_await server_.start_as_primary(t.deadline - platform::boot_now());
    if (started) co_await look();
    co_return outcome(started);
}

task<server_task_done> server_host::one(promote_server t) {
    REPLD_ASSERT(t.timeline > 1 && context_.cluster.leads());
    // The start that follows a failed promotion removes the target.
    if (last_.has_recovery_target)
        co_return failed(error{errc::refused, "a recovery target would cut off received WAL"});
    tasks_.progress().doing = server_activity::promoting;
    postgres::promotion_facts own = archive_gate_.promotion_facts(t);
    auto number = co_await check_new_timeline(server_, t, own);
    if (t.asks_archive) archive_has_more_ = number.has_more;
    // The start that follows installs the gate.
    if (number.hangs && archive_gate_.needs_restart())
        co_return failed(error{errc::timed_out, "restore_command hangs"});
    if (number.skip) {
        // A command may return the same file whatever it is asked for.
        number.skip->untouched &= ++skipped_ < foreign_timelines_max;
        co_return std::move(*number.skip);
    }
    skipped_ = 0;
    const timeline_id parent = own.end.timeline;
    // The start that follows drops that target. If it cannot, somebody has to be promoted anyway.
    auto find_target = async::job(foreign_target, server_.settings().data_directory,
                                  wal_position{parent, last_.wal_end}, *context_.cluster.state());
    const auto target = co_await server_.read_disk(std::move(find_target), look_limit);
    if (target.value_or(0) != 0 && std::exchange(refused_target_, *target) != *target)
        co_return failed(
            error{errc::refused,
                  fmt::format("recovery is heading for timeline {} of another server", *target)});
    own.complete = co_await last_complete_record(server_, last_, parent);
    own.complete = std::max(own.complete, t.reach.value_or(lsn{}));
    own.archive_has_more = archive_has_more_;
    const auto promotion = co_await archive_gate_.begin_promotion(own);
    const boot_time begun = platform::boot_now();
    auto preparing = std::make_shared<bool>();
    preparing_promotion_ = preparing;
    const auto prepared = co_await context_.prepare_promotion(server_);
    preparing.reset();
    if (!prepared) co_return failed(prepared.error());
    t.deadline += platform::boot_now() - begun;
    checkpoint_.promised(t.timeline);
    const auto promoted =
        co_await server_.promote(t.timeline, t.deadline, t.reach ? own.complete : lsn{});
    if (!promoted) {
        server_task_done refused = failed(promoted.error());
        if (promoted.error().kind != error_kind::data_damaged) co_return refused;
        context_.events.record(promotion_called_off(promoted.error()));
        refused.position = wal_position{parent, own.complete};
        co_return refused;
    }
    if (promoted->fork < own.complete)
        context_.events.record(wal_not_replayed(promoted->fork, own.complete));
    if (postgres::may_lack_commits(own) && context_.cluster.state()->tainted != promoted->parent)
        left_archive_.promoted(promoted->timeline, {promoted->parent, promoted->fork},
                               postgres::reported_end(own));
    // pg_rewind of other nodes needs a checkpoint on the new timeline. It is written in the
    // background: clients come first.
    async::spawn(executor_, after_promotion());
    server_task_done done{0, true, "", wal_position{promoted->parent, promoted->fork}};
    done.timeline = promoted->timeline;
    if (done.timeline != t.timeline) {
        checkpoint_.promised(done.timeline);
        done.text = "PostgreSQL found its history file in the archive";
    }
    co_return done;
}

task<void> server_host::after_promotion() {
    constexpr duration interval = std::chrono::milliseconds(300);
    asio::steady_timer pause(executor_, interval);
    co_await pause.async_wait(as_result);
    // A base backup made by hand would inherit it.
    if (last_.core.state == server_state::primary) {
        const auto reset =
            co_await server_.failover_query("ALTER SYSTEM RESET primary_slot_name",
                                            forget_slot_limit, postgres::disk_wait::possible);
        if (!reset)
            context_.events.log.warning(fmt::format(
                "could not reset primary_slot_name on the primary: {}", reset.error().message));
    }
    // Only the checkpointer can release commits that wait for a lost standby, and it does not
    // during an immediate checkpoint. No node that is away needs that checkpoint yet, and one that
    // is in contact gets a moment to report that it cannot confirm commits (R56).
    const boot_time reports_due = platform::boot_now() + std::chrono::milliseconds(1500);
    const auto waits_alone = [this, reports_due] {
        const cluster_state* const state = context_.cluster.state();
        if (stopped_ || state == nullptr || !context_.cluster.leads() || !last_.core.commits_wait)
            return false;
        if (!state->settings.strict && last_.core.standbys.empty() &&
            platform::boot_now() < reports_due)
            return true;
        return std::ranges::none_of(state->members, [&](const member& m) {
            return m.role == node_role::data && m.id != context_.cluster.id() &&
                   context_.is_linked(m.id);
        });
    };
    while (waits_alone()) {
        pause.expires_after(interval);
        co_await pause.async_wait(as_result);
    }
    if (stopped_) co_return;
    const auto done = co_await checkpoint_.write();
    if (!done)
        context_.events.log.warning(fmt::format(
            "could not write a checkpoint after the promotion: {}", done.error().message));
}

task<server_task_done> server_host::one(follow_upstream t) {
    REPLD_ASSERT(t.upstream != 0 && t.upstream != context_.cluster.id());
    if (context_.host.conninfo.upstream(t.upstream).empty()) co_return not_a_member(t.upstream);
    // Observations during a task do not show this.
    const bool misnamed = last_.core.upstream == UINT32_MAX;
    const bool restarts = co_await rejoin_.must_restart_to_stream();
    if (restarts && context_.cluster.durable().is_out_of_service())
        co_return failed({errc::refused,
                          "PostgreSQL must be restarted once after its crash recovery; run "
                          "\"replctl node service --action restart\" on this drained node"});
    if (restarts) {
        context_.events.log.info("restarting PostgreSQL once after its crash recovery");
        const start_standby again{t.upstream};
        server_task_done started = co_await one(again);
        if (!started.ok) co_return started;
    }
    // Streaming would overwrite the evidence. A primary that has just stepped down loses no time.
    if (!origin_.has_checked(last_) && last_.timeline != wrote_on_) {
        const auto same = co_await origin_.check(
            last_,
            check_before_follow_limit + context_.cluster.core().speeds().for_login(t.upstream));
        if (!same) co_return failed(same.error());
    }
    origin_.postpone();
    const postgres::observation before = last_;
    const node_id had = context_.whose_server(before.primary_conninfo);
    std::string conninfo = co_await gaps_.conninfo(t.upstream, before);
    const auto done =
        co_await server_.follow(std::move(conninfo), postgres::slot_name(context_.cluster.id()));
    const bool is_member = had != 0 && had != UINT32_MAX;
    const bool own_slot = before.primary_slot_name == postgres::slot_name(context_.cluster.id());
    if (done && is_member && misnamed && !own_slot) context_.events.record(was_copied(before));
    quick_until_ = platform::boot_now() + std::chrono::seconds(3);
    co_return outcome(done);
}

task<server_task_done> server_host::one(verify_wal t) {
    co_return outcome(co_await origin_.prove(t));
}

// The tasks that features ask for.

task<server_task_done> server_host::one(shut_down_server t) {
    if (t.restarts) server_.start_by_restart();
    // R58: any other stop of the primary is announced, or happens in a pause.
    const cluster_service& cluster = context_.cluster;
    if (cluster.leads() && !cluster.state()->paused &&
        !last_.core.shutting_down.contains(cluster.id()))
        unlogged_.give_up(last_.postmaster);
    const auto mode = t.immediate ? postgres::stop_mode::immediate : postgres::stop_mode::fast;
    co_return outcome(co_await server_.stop(mode, t.stall_limit));
}

task<server_task_done> server_host::one(start_primary) {
    const auto started = co_await server_.start_as_primary(start_limit);
    if (started) co_await look();
    co_return outcome(started);
}

task<server_task_done> server_host::one(lend_server t) {
    const auto loan = loans_.extract(t.loan);
    if (!loan) co_return failed({errc::refused, "the operation was cancelled"});
    co_return outcome(co_await loan.mapped()(server_));
}

// A server that comes back under the leader: by pg_rewind, by a clone, and started from the result.

task<server_task_done> server_host::one(rejoin_server t) {
    // R25: the record comes before the first change of the data.
    REPLD_ASSERT(context_.cluster.durable().rejoining && !context_.cluster.leads());
    tasks_.progress().doing = t.afresh ? server_activity::cloning : server_activity::rewinding;
    co_await server_.gate().command().finish();
    const auto before = co_await data_identity(server_);
    const auto rejoined = co_await rejoin_.run(t);
    if (!rejoined) {
        // Read-only clients get the old server back, if its data may be started.
        const auto marks = co_await rejoin_.marks().find();
        const bool interrupted = !marks || marks->interrupted;
        if (!interrupted) {
            const auto seen = co_await look();
            if (seen.core.state == server_state::stopped && !seen.reads_lost_rows &&
                !missing_.up_to()) {
                const auto up = co_await server_.start_as_standby(start_limit);
                if (!up) context_.events.log.warning(up.error().message);
            }
        }
        server_task_done refused = failed(rejoined.error());
        // The data are untouched if no rewind has left its marker, and no clone has taken the place
        // of the old folder.
        const auto after = co_await data_identity(server_);
        const bool in_place = !t.afresh || !before || before != after;
        refused.untouched = (t.allowed != rejoin_policy::clone || !in_place) && !interrupted;
        co_return refused;
    }
    tasks_.progress().doing = server_activity::starting;
    server_task_done done = outcome(co_await start_from(t.upstream));
    if (done.ok) done.text = *rejoined;
    done.cloned = rejoin_.cloned();
    co_return done;
}

task<result<void>> server_host::start_from(node_id upstream) {
    const postgres::observation stopped;
    postgres::upstream_target from{.slot = postgres::slot_name(context_.cluster.id())};
    from.conninfo = co_await gaps_.conninfo(upstream, stopped);
    missing_.forget();
    const auto started = co_await server_.start_as_standby(start_limit, std::move(from));
    if (!started) {
        co_await missing_.learn();
        co_return started;
    }
    missing_.forget();
    // It lets clients in, so it is consistent: from now on it can be started alone.
    if (auto gone = co_await rejoin_.marks().note_rewound(false); !gone) co_return gone;
    co_await look();
    co_return started;
}

// The tasks of synchronous mode, commit hold and switchover.

task<server_task_done> server_host::one(set_commit_rule t) {
    quick_until_ = platform::boot_now() + quick_after_change;
    if (last_.core.state == server_state::primary && !last_.promotion_under_way) {
        // Left by a fence that was not carried out, it would turn this primary into a standby at
        // the next crash of a backend (R32).
        const std::filesystem::path signal =
            std::filesystem::path(server_.settings().data_directory) / "standby.signal";
        std::function<result<void>()> remove = [signal]() -> result<void> {
            std::error_code ec;
            if (!std::filesystem::exists(signal, ec)) return {};
            return platform::remove_file_durably(signal);
        };
        const auto removed = co_await server_.on_disk(std::move(remove), seal_limit);
        if (!removed) co_return failed(removed.error());
    }
    auto names = member_names();
    const auto effect = co_await server_.set_commit_rule(t.rule, std::move(names), t.deadline);
    if (!effect) co_return failed(effect.error());
    wal_position reached{last_.timeline, effect->position};
    // A standby reports the end of the WAL that it has received.
    if (!reached.end.valid() && last_.core.position) reached = *last_.core.position;
    co_return server_task_done{0, true, "", reached, false};
}

task<server_task_done> server_host::one(catch_up t) {
    tasks_.progress().doing = server_activity::fetching_wal;
    const std::string source = context_.host.conninfo.upstream(t.source);
    if (source.empty()) co_return not_a_member(t.source);
    const auto reached = co_await server_.catch_up(source, t.target, t.deadline, t.latest);
    if (reached) co_return server_task_done{0, true, "", *reached, false};
    // The election may go on without the rest.
    const freeze_server again;
    const server_task_done frozen = co_await one(again);
    server_task_done done = failed(reached.error());
    done.position = frozen.position;
    co_return done;
}

task<server_task_done> server_host::one(checkpoint_server t) {
    // The start after the switchover would wait for it, and then so would clients.
    co_await server_.gate().command().wait();
    const auto done = co_await server_.checkpoint(t.deadline - platform::boot_now());
    if (!done && !t.optional) co_return failed(done.error());
    // The last step before the stop, since clients wait from now on.
    tasks_.progress().doing = server_activity::holding_clients;
    co_await context_.hold_clients();
    co_return outcome(done);
}

task<server_task_done> server_host::one(stop_server t) {
    tasks_.progress().doing = server_activity::stopping;
    const auto report = co_await server_.stop_watched(t);
    if (!report) co_return failed(report.error());
    if (!report->stopped) {
        const char* cause =
            t.follows_progress ? "the shutdown is not finishing: " : "--timeout has expired: ";
        error why{errc::timed_out, cause + report->kept_by};
        co_return failed(why);
    }
    co_return server_task_done{0, true, "", report->checkpoint, false};
}

task<server_task_done> server_host::one(seal_server) {
    const auto sealed = co_await server_.seal(seal_limit + server_.settings().disk_allowance());
    if (!sealed) co_return failed(sealed.error());
    co_return server_task_done{0, true, "", std::nullopt, false};
}

// Both halves of salvage (R35): the WAL that a dead primary left, and fetching it.

task<server_task_done> server_host::one(fence_server t) {
    tasks_.progress().doing = server_activity::fencing;
    const auto fenced = co_await server_.fence(t.deadline, t.why, postgres::ended_when::exiting);
    server_task_done done = outcome(fenced);
    if (fenced) done.position = co_await left_wal_.find();
    if (fenced) done.keeps_unlogged = co_await unlogged_.has_rows();
    wake_.cancel();  // looks have waited for this
    co_return done;
}

task<server_task_done> server_host::one(salvage_wal t) {
    tasks_.progress().doing = server_activity::salvaging_wal;
    postgres::wal_giver give = [this, t](wal_position from,
                                         duration limit) -> task<result<std::string>> {
        if (platform::boot_now() >= t.latest)
            co_return error{errc::timed_out, "the transfer has exceeded primary_wait"};
        co_return co_await context_.unsent_wal(t.source, from, limit);
    };
    const duration stall_limit =
        salvage_stall_limit + context_.cluster.core().speeds().for_login(t.source);
    const auto report = co_await server_.salvage(t.target, std::move(give), stall_limit);
    if (!report) co_return failed(report.error());
    // The promotion may follow at once, and must start from the new end of WAL.
    if (report->bytes > 0) co_await look();
    co_return server_task_done{0, true, report->missing, report->position, false, report->bytes};
}

}  // namespace repld
