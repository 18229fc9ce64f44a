#include "server/server_host.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <optional>

#include "archive/foreign_timeline.hpp"
#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "core/assert.hpp"
#include "core/event.hpp"
#include "core/result.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/server/server_rule.hpp"
#include "postgres/server/start_gate.hpp"
#include "postgres/server/wal_salvage.hpp"
#include "server/restore_failures.hpp"
#include "server/unreplayed_wal.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr int observations_max = 3;
// The failover waits for it. Two cached files take a fraction of a millisecond.
constexpr duration describe_exit_limit = std::chrono::milliseconds(20);
constexpr duration exits_limit = std::chrono::seconds(30);
constexpr duration between_requested_polls = std::chrono::milliseconds(2);

constexpr duration forget_slot_limit = std::chrono::seconds(5);
constexpr duration shutdown_position_limit = std::chrono::milliseconds(500);
constexpr duration origin_check_limit = std::chrono::seconds(10);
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

// A client cancelled the wait for a synchronous standby. PostgreSQL reported success, and promise
// P2 does not cover that commit.
note cancelled(const postgres::sync_wait& wait) {
    note n;
    n.level = severity::error;
    n.name = "synchronous_wait_cancelled";
    n.text = fmt::format(
        "a commit of user \"{}\" in database \"{}\" was cancelled while it waited for synchronous "
        "standbys: the client received success with a warning, but a failover can lose this commit",
        wait.user, wait.database);
    n.evidence = {{"pid", std::to_string(wait.pid)}, {"application", wait.application}};
    return n;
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

// Before anything has arrived, the received position is the start of a segment.
bool replays_stream(const postgres::observation& before, const postgres::observation& now) {
    if (!now.core.streaming || now.by_files || now.wal_segment_size == 0) return false;
    return (now.replay == now.receive && now.replay.value % now.wal_segment_size != 0) ||
           (!before.by_files && before.walreceiver == now.walreceiver &&
            before.replay < now.replay);
}

server_task_done not_a_member(node_id node) {
    return failed({errc::refused, fmt::format("node {} is not a member", node)});
}

// R49: that server receives and writes nothing, and is stopped before any other task.
bool reads_lost_rows(const postgres::observation& seen) {
    return seen.core.state == server_state::starting && seen.core.borrowed && seen.postmaster == 0;
}

// This node leads, its commits wait without a time limit, and a data node that it is in contact
// with could end that by connecting.
bool awaits_standby(const server_host_context& context, const server_observation& seen) {
    const cluster_state* const state = context.cluster.state();
    if (state == nullptr || !context.cluster.leads() || state->paused || !state->settings.strict ||
        seen.standbys.size() >= state->settings.synchronous)
        return false;
    return std::ranges::any_of(state->members, [&](const member& m) {
        return m.may_be_synchronous() && m.id != context.cluster.id() && context.is_linked(m.id) &&
               std::ranges::count(seen.standbys, m.id, &standby_seen::id) == 0;
    });
}

// The application_name of each member when it streams.
postgres::member_names names_in(const cluster_state* state) {
    postgres::member_names names;
    if (state != nullptr)
        for (const member& m : state->members)
            if (m.role == node_role::data) names[m.id] = m.name;
    return names;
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
      login_(executor_, server_, context_.events, [this] { return login_moment(); }),
      wake_(executor_) {}

void server_host::start() {
    server_.watch([this] { postmaster_died(); });
    // Shows at once that somebody starts or promotes the server.
    server_.watch_files([this] { observe_soon(); });
    archive_gate_.start();
    async::spawn(executor_, watch_restore_command(server_, context_, last_));
    async::spawn(executor_, watch_loop());
    async::spawn(executor_, login_.run());
    async::spawn(executor_, rejoin_.load());
    async::spawn(executor_, copies_.sweep());
    async::spawn(executor_, context_.clean_up_lost_rows());
}

void server_host::stop() {
    stopped_ = true;
    wake_.cancel();
    login_.stop();
    copies_.stop();
    tasks_.stop();
}

void server_host::observe_soon() {
    quick_until_ = std::max(quick_until_, platform::boot_now() + std::chrono::milliseconds(500));
    // The files that it changes call for looks as well.
    if (tasks_.looks_itself()) return;
    called_ = true;
    wake_.cancel();
}

void server_host::postmaster_died() {
    if (stopped_) return;
    tasks_.note_death();
    if (context_.operation_owns_server() || !preparing_promotion_.expired()) return;
    // Only the leader's clients wait. Another server may have been stopped in order, to be started
    // again soon.
    if (was_standby_ || !context_.cluster.leads()) {
        quick_until_ = platform::boot_now() + std::chrono::seconds(1);
        return static_cast<void>(wake_.cancel());
    }
    async::spawn(executor_, report_exit());
}

// The core hears of it before the next observation: clients of the primary wait from now on.
task<void> server_host::report_exit() {
    const std::uint64_t before = tasks_.changes();
    server_observation seen;
    seen.state = server_state::orphaned;
    seen.reason = co_await server_.describe_exit(describe_exit_limit);
    if (stopped_) co_return;
    if (before != tasks_.changes()) co_return observe_soon();
    seen.start_deferred = !server_.gate().obstacle().empty();
    last_.core = seen;
    last_.postmaster = 0;
    context_.feed(server_seen{seen});
    observe_soon();
}

task<postgres::observation> server_host::look() {
    // A look is void if a task began or ended, or the postmaster died, before it was over. Then it
    // is repeated.
    postgres::observation seen;
    bool fresh = false;
    for (int tries = 0; tries < observations_max && !fresh; ++tries) {
        const std::uint64_t before = tasks_.changes();
        server_.know_members(names_in(context_.cluster.state()));
        seen = co_await server_.observe(look_limit);
        co_await server_.maintain(seen, look_limit);
        archive_gate_.describe(seen);
        co_await server_.gate().update(seen.postmaster);
        if (seen.core.state == server_state::stopped && !context_.cluster.leads() &&
            !tasks_.changes_server()) {
            const auto checkpoint = co_await shutdown_position();
            if (checkpoint) seen.core.position = checkpoint;
        }
        for (const auto& wait : seen.cancelled_waits) context_.events.record(cancelled(wait));
        seen.core.upstream = context_.whose_server(seen.primary_conninfo);
        co_await gaps_.describe(seen);
        fresh = before == tasks_.changes();
    }
    // A base backup made by hand has the slot and the name of the server that it was taken from.
    if (seen.core.upstream != 0 && !streams_as_itself(seen)) seen.core.upstream = UINT32_MAX;
    // A clone may have replaced the data that lacked the WAL.
    if (seen.postmaster != last_.postmaster) wal_gone_at_ = 0;
    seen.core.wal_gone = wal_gone_at_ != 0 && wal_gone_at_ == seen.core.upstream &&
                         seen.core.state == server_state::standby && !seen.core.streaming;
    seen.core.may_have_restored = !seen.restore_command.empty() && seen.replay > seen.receive;
    seen.core.without_session = seen.by_files;
    seen.core.cannot_rewind = !postgres::settings_allow_rewind(seen);
    // repld's open session may outlast the cause that keeps new ones out.
    if (seen.core.fault == error_kind::other && !seen.by_files &&
        seen.postmaster == login_.tried_on())
        seen.core.fault = login().cause;
    // Foreign WAL that ends with a segment switch can be followed by the primary's.
    seen.core.replays_stream = replays_stream(last_, seen) && origin_.has_checked(seen);
    const std::string obstacle = server_.gate().obstacle();
    seen.core.start_deferred = !obstacle.empty();
    if (seen.core.start_deferred && seen.core.state == server_state::stopped)
        seen.core.reason = obstacle;
    seen.core.cannot_follow = context_.cannot_follow();
    seen.core.slot_readiness = context_.slot_readiness();
    const bool operation_owns_server = context_.operation_owns_server();
    // The preparation of a promotion may restart the server, which is no crash.
    const bool is_lent =
        operation_owns_server || !preparing_promotion_.expired() || !saving_.expired();
    seen.core.borrowed |= is_lent;
    if (!fresh) co_return seen;
    if (seen.core.wants_upstream) missing_.learn_soon();
    if (seen.core.state == server_state::standby || seen.core.state == server_state::primary)
        missing_.forget();
    seen.core.lacks = missing_.up_to();
    const bool at_rest = !tasks_.changes_server() && !is_lent;
    if (left_wal_.look(seen.core, at_rest)) async::spawn(executor_, search_left_wal());
    seen.core.operation_runs = context_.operations.current() != nullptr;
    last_ = seen;
    if (seen.core.state == server_state::standby && !tasks_.changes_server()) was_standby_ = true;
    if (seen.core.state == server_state::primary) was_standby_ = false;
    if (context_.cluster.leads() && seen.timeline != 0) wrote_on_ = seen.timeline;
    if (seen.by_files && login().text.empty()) login_.soon();
    copies_.release_wal(seen.core.streaming);
    // A host that is yet to join may have no data directory.
    if (!operation_owns_server && context_.cluster.is_member())
        if (const auto told = unknown_.look(seen.core, platform::boot_now()))
            context_.events.record(*told);
    server_observation told = seen.core;
    if (reads_lost_rows(seen) && !is_lent) {
        told.state = server_state::stopped;
        told.borrowed = false;
    }
    told.shut_down_by_person = was_standby_ && seen.shut_down && !tasks_.changes_server();
    if (!stopped_) context_.feed(server_seen{std::move(told)});
    co_return seen;
}

task<std::optional<wal_position>> server_host::shutdown_position() {
    const auto end = co_await server_.read_disk(
        async::job(postgres::find_shutdown_end, server_.settings().data_directory),
        shutdown_position_limit);
    co_return end ? std::optional(*end) : std::nullopt;
}

task<void> server_host::search_left_wal() {
    co_await left_wal_.search();
    observe_soon();
}

task<void> server_host::check_origin() {
    const auto same = co_await origin_.check(last_, origin_check_limit);
    if (!same) observe_soon();
}

task<void> server_host::check_stream_name() {
    const std::uint64_t before = tasks_.changes();
    const change_server again{.what = change_server::kind::reconnect,
                              .upstream = last_.core.upstream};
    const bool misnamed = co_await gaps_.is_misnamed(last_);
    if (misnamed && before == tasks_.changes() && !stopped_) {
        const auto done = co_await change(again);
        if (!done) co_await async::delay(std::chrono::seconds(1));
    }
    checks_stream_name_ = false;
}

bool server_host::streams_as_itself(const postgres::observation& seen) {
    // A task or a join may point it elsewhere for a while.
    if (tasks_.is_busy() || context_.operation_owns_server()) return true;
    const auto wanted = known_.parse(context_.host.conninfo.upstream(seen.core.upstream));
    const auto has = known_.parse(seen.primary_conninfo);
    constexpr const char* name = "application_name";
    return !wanted || !has || !wanted->get(name) ||
           ((has->get(name) == wanted->get(name) || has->get(name) == postgres::catch_up_name) &&
            seen.primary_slot_name == postgres::slot_name(context_.cluster.id()));
}

login_probe::moment server_host::login_moment() const {
    const server_state state = last_.core.state;
    const bool runs = state == server_state::primary || state == server_state::standby;
    return {runs && !tasks_.changes_server() && !context_.operation_owns_server(), last_.by_files,
            tasks_.changes(), last_.closed, last_.postmaster};
}

duration server_host::poll_interval() {
    const cluster_service& cluster = context_.cluster;
    polling_facts now;
    now.leads = cluster.leads();
    now.follows = last_.core.streaming && cluster.view().follows && cluster.state() != nullptr &&
                  !cluster.state()->switchover;
    now.sees_files = server_.sees_files();
    now.received = last_.wal_end;
    return pace_.next(now, cluster.interval());
}

task<result<void>> server_host::finish_disk_work(duration limit) {
    if (!copies_.under_way()) {
        const auto copied = co_await copies_.finish_disk_work(limit);
        if (!copied) co_return copied;
    }
    co_return co_await server_.finish_disk_work(limit);
}

task<void> server_host::watch_loop() {
    async::spawn(executor_, server_.learn_versions());
    const std::function<bool()> has_task = [this] { return tasks_.is_busy(); };
    while (!stopped_) {
        called_ = false;
        const auto seen = co_await look();
        const bool answers = !seen.by_files && (seen.core.state == server_state::primary ||
                                                seen.core.state == server_state::standby);
        if (answers) co_await sessions_.end_lingering();
        if (seen.core.state == server_state::standby)
            co_await rejoin_.marks().server_is_up(has_task);
        if (seen.core.commits_wait) co_await sessions_.terminate_duplicate_walsenders(seen);
        if (seen.core.commits_wait && awaits_standby(context_, seen.core))
            co_await sessions_.free_walsenders(seen, names_in(context_.cluster.state()));
        if (answers && seen.core.state == server_state::primary && !seen.primary_conninfo.empty() &&
            context_.cluster.leads() && !context_.cluster.state()->paused && !tasks_.is_busy())
            co_await sessions_.forget_upstream();
        if (!tasks_.is_busy() && origin_.is_due(seen)) async::spawn(executor_, check_origin());
        if (!tasks_.is_busy() && gaps_.concerns(last_) && !std::exchange(checks_stream_name_, true))
            async::spawn(executor_, check_stream_name());
        const bool changes = platform::boot_now() < quick_until_ ||
                             last_.core.state == server_state::starting ||
                             (last_.core.state == server_state::orphaned && !last_.core.borrowed);
        const bool quick = changes && !tasks_.looks_itself();
        const duration pause = quick ? std::chrono::milliseconds(40) : poll_interval();
        if (called_ && !tasks_.looks_itself()) {
            wake_.expires_after(between_requested_polls);
            co_await wake_.async_wait(as_result);
            continue;
        }
        co_await context_.host.beat.within(wake_, pause);
    }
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
    auto number = co_await check_new_timeline(server_, t, own, context_.host.config.paths.state);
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
            if (seen.core.state == server_state::stopped && !missing_.up_to()) {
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
    // Named: g++ 12 destroys an unnamed aggregate twice in a co_await expression.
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
    auto names = names_in(context_.cluster.state());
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
