#include "operations/restart/rolling_restart.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/names.hpp"
#include "api/restart.hpp"
#include "async/delay.hpp"
#include "features/poolers/pooler_coordinator.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "operations/pause.hpp"
#include "operations/paused_server.hpp"
#include "operations/refusal.hpp"
#include "policy/preconditions.hpp"

namespace repld {

using operation::phase;

const step_table<rolling_restart>& rolling_restart::steps() {
    using self = rolling_restart;
    static const step_table<self> table{
        .forward = {{"restart standbys", phase::replacing, &self::restart_standbys},
                    {"restart primary", phase::replacing, &self::restart_primary},
                    {"restart remaining standbys", phase::replacing,
                     &self::restart_remaining_standbys}},
        .undo = {{"start primary", phase::replacing, &self::start_primary},
                 {"resume cluster", phase::replacing, &self::end_pause}}};
    return table;
}

namespace {

constexpr const char* restart_title = "rolling restart";
constexpr duration restart_journal_limit = std::chrono::seconds(30);
constexpr duration restart_checkpoint_limit = std::chrono::minutes(10);
// A step that takes longer is reported as a problem.
constexpr duration restart_step_limit = std::chrono::minutes(5);
constexpr duration standby_poll_least = std::chrono::milliseconds(30);
constexpr duration standby_poll_most = std::chrono::milliseconds(200);
// Counts from the last progress of a standby's replay (R42).
constexpr duration standby_stall_limit = std::chrono::seconds(60);

journal_file<restart_journal> restart_journal_file(host_service& host) {
    return {host.config.paths.state / "restart.json", decode_restart_journal,
            [&host](std::function<result<void>()> job, duration limit) {
                return host.disk.run(std::move(job), limit);
            }};
}

}  // namespace

rolling_restart::rolling_restart(const switchover_context& context, active_operation& status,
                                 restart_journal journal, net::progress_sink progress)
    : node_(context),
      status_(status),
      journal_(std::move(journal)),
      file_(restart_journal_file(context.host)),
      progress_(context.host.loop.get_executor(), std::move(progress)) {
    status_.title = restart_title;
    status_.by = journal_.by;
    status_.pause = journal_.pause;
    progress_.copy_to(status_.progress);
}

void rolling_restart::report(const std::string& text, node_id stopped) {
    progress_.at("restart", text);
    diagnostic notice{fmt::format("a rolling restart is in progress: {}", text),
                      "Wait for it to finish, or run \"replctl cluster abort\".", cause_id::daemon};
    if (const member* standby = node_.cluster.find(stopped)) notice.peer = standby->name;
    node_.events.health.set_progress(restart_title, std::move(notice), restart_step_limit);
    if (stopped != 0) node_.peers.publish_status();
}

task<result<void>> rolling_restart::run(bool interrupted) {
    operation_result ended;
    if (interrupted) {
        report("recovering from a restart of repld");
        ended = co_await resume_operation(*this, status_, phase::replacing);
        const auto serves = [this] { return node_.cluster.view().writable; };
        co_await node_.cluster.changes.until(serves, platform::boot_now() + lead_again_limit);
        co_await node_.server->observe();
    }
    expected_ = streaming_standbys();
    // After a crash, one of them may be in the middle of its restart or not linked yet.
    expected_.insert(journal_.before.begin(), journal_.before.end());
    expected_.insert(journal_.after.begin(), journal_.after.end());
    if (journal_.successor != 0) expected_.insert(journal_.successor);
    if (!ended.undo_error) ended = co_await run_operation(*this, status_);
    const auto removed = co_await file_.remove(restart_journal_limit);
    if (!removed) node_.events.log.warning(one_line(removed.error()));
    node_.events.health.set(restart_title, {});
    node_.peers.publish_status();
    if (ended.end == operation::outcome::done) {
        node_.events.record(
            {severity::notice,
             "cluster_restarted",
             fmt::format("completed the rolling restart requested by {}", journal_.by),
             {}});
        co_return result<void>();
    }
    const error why = describe_failure(ended);
    node_.events.record({severity::warning, "cluster_restart_stopped", one_line(why), {}});
    co_return why;
}

error rolling_restart::describe_failure(const operation_result& ended) const {
    const error cause = ended.undo_error ? *ended.undo_error : ended.cause.value_or(error{});
    node_set left(journal_.before.begin(), journal_.before.end());
    left.insert(journal_.after.begin(), journal_.after.end());
    if (journal_.postmaster != 0) left.insert(node_.cluster.id());
    const bool harmless = cause.code == errc::refused || cause.code == errc::failed_undone;
    error why{harmless ? errc::failed_undone : errc::needs_person,
              fmt::format("the rolling restart was stopped: {}", cause.message), cause.detail,
              cause.hint};
    if (!left.empty())
        why.detail += fmt::format("{}Still to be restarted: {}.", why.detail.empty() ? "" : "\n",
                                  quoted_names(*node_.cluster.state(), left));
    if (why.hint.empty()) why.hint = "See \"replctl cluster show\", then repeat the command.";
    return why;
}

task<result<void>> rolling_restart::record(phase) {
    return save();
}

task<result<void>> rolling_restart::save() {
    return file_.write(journal_, restart_journal_limit);
}

bool rolling_restart::has_pause() const {
    const auto& paused = node_.cluster.state()->paused;
    return paused && paused->work == journal_.pause;
}

result<void> rolling_restart::check_may_continue() const {
    if (!node_.cluster.leads() || node_.host.leaving())
        return error{errc::refused, fmt::format("{} is no longer the primary",
                                                node_.cluster.quoted_name(node_.cluster.id()))};
    if (node_.cluster.state()->paused) return error{errc::refused, "the cluster was paused"};
    if (node_.cluster.state()->switchover) return error{errc::refused, "a switchover was started"};
    return status_.check_not_aborted();
}

node_set rolling_restart::streaming_standbys() const {
    node_set ids;
    for (const member& m : node_.cluster.state()->members) {
        const node_status* status = node_.peers.status(m.id);
        if (status != nullptr && status->streaming && !status->shutting_down &&
            node_.peers.is_linked(m.id))
            ids.insert(m.id);
    }
    return ids;
}

// Waits until every expected standby streams, and is synchronous again if it is about to be.
// `catching_up` (0: none) is stopped next: it must have replayed the WAL so far, which may lower
// its limits, and commits must not depend on it.
task<result<void>> rolling_restart::wait_for_standbys(node_id catching_up) {
    co_await node_.server->observe();
    const lsn wal_end = node_.server->last().wal_end;
    const boot_time begun = platform::boot_now();
    boot_time deadline = begun + standby_stall_limit;
    std::map<node_id, lsn> replayed;
    for (;;) {
        for (const node_id id : expected_) co_await node_.peers.refresh_status(id, look_limit);
        co_await node_.server->observe();
        if (auto may = check_may_continue(); !may) co_return may;
        const node_set streaming = streaming_standbys();
        node_set direct;
        for (const standby_seen& each : node_.server->last().core.standbys) direct.insert(each.id);
        std::string obstacle;
        std::string reason;
        const absence_effect effect =
            effect_of_absence(*node_.cluster.state(), direct, catching_up);
        if (effect == absence_effect::blocks && !journal_.force && !journal_.allow_degraded)
            obstacle = fmt::format("commits depend on {}", node_.cluster.quoted_name(catching_up));
        for (const node_id id : expected_) {
            const node_status* status = node_.peers.status(id);
            if (node_.cluster.find(id) == nullptr || journal_.delayed.contains(id)) continue;
            // A quiet standby observes its server only once a second.
            lsn replay = status != nullptr ? status->replay : lsn{};
            for (const standby_seen& each : node_.server->last().core.standbys)
                if (each.id == id && each.connections == 1)
                    replay = std::max(replay, each.replayed);
            // It can confirm commits in place of the standby that is stopped next.
            const bool steps_in = effect == absence_effect::degrades &&
                                  is_due_as_synchronous(*node_.cluster.state(), id);
            const bool behind =
                (id == catching_up || steps_in) && replay < wal_end && !journal_.force;
            if (streaming.contains(id) && !behind) continue;
            obstacle = streaming.contains(id)
                           ? fmt::format("{} has not caught up", node_.cluster.quoted_name(id))
                           : fmt::format("{} is not streaming", node_.cluster.quoted_name(id));
            if (status != nullptr) reason = status->reason;
            if (std::exchange(replayed[id], replay) < replay)
                deadline = platform::boot_now() + standby_stall_limit;
        }
        if (obstacle.empty()) break;
        if (platform::boot_now() >= deadline) co_return error{errc::timed_out, obstacle, reason};
        report(fmt::format("waiting because {}", obstacle));
        const duration waited = platform::boot_now() - begun;
        const duration pause = std::clamp(waited / 10, standby_poll_least, standby_poll_most);
        co_await async::delay(pause);
    }
    co_await await_synchronous_standbys(node_);
    co_return check_may_continue();
}

task<result<void>> rolling_restart::restart_standby(node_id id) {
    const auto ready = co_await wait_for_standbys(id);
    if (!ready) co_return ready;
    const std::string name = node_.cluster.quoted_name(id);
    report(fmt::format("restarting standby {}", name), id);
    const api::restart_standby_request request{journal_.by, journal_.force};
    const auto reply = co_await node_.peers.call(id, request);
    report(fmt::format("waiting for standby {}", name));
    if (!reply)
        co_return error{reply.error().code == errc::refused ? errc::refused : errc::needs_person,
                        fmt::format("could not restart {}", name), one_line(reply.error()),
                        "Check the PostgreSQL log on that node, then repeat the command."};
    co_return result<void>();
}

task<result<void>> rolling_restart::restart_each(std::vector<node_id>& standbys) {
    while (!standbys.empty()) {
        auto done = co_await restart_standby(standbys.front());
        if (!done) co_return done;
        standbys.erase(standbys.begin());
        done = co_await save();
        if (done) done = co_await wait_for_standbys(0);
        if (!done) co_return done;
    }
    co_return result<void>();
}

task<result<void>> rolling_restart::restart_standbys() {
    return restart_each(journal_.before);
}

task<result<void>> rolling_restart::restart_remaining_standbys() {
    return restart_each(journal_.after);
}

task<result<void>> rolling_restart::restart_primary() {
    if (journal_.postmaster == 0) co_return result<void>();
    co_await node_.server->observe();
    // Otherwise it was restarted before the daemon died.
    if (node_.server->last().postmaster == journal_.postmaster) {
        auto done = co_await wait_for_standbys(0);
        if (!done) co_return done;
        // The files may have changed while the standbys were restarted.
        const auto obstacle = co_await why_no_next_start(node_);
        if (obstacle && !journal_.force) co_return error{errc::refused, *obstacle};
        step restart = journal_.successor != 0 ? switch_over() : restart_in_place();
        done = co_await std::move(restart);
        if (!done) co_return done;
    }
    journal_.postmaster = 0;
    auto done = co_await save();
    if (!done) co_return done;
    step settle = node_.cluster.leads() ? wait_for_standbys(0) : wait_until_following();
    co_return co_await std::move(settle);
}

task<result<void>> rolling_restart::switch_over() {
    if (auto may = check_may_continue(); !may) co_return may;
    const member* successor = node_.cluster.find(journal_.successor);
    if (successor == nullptr) co_return error{errc::refused, "the successor has been removed"};
    const std::string name = successor->name;
    report(fmt::format("switching over to \"{}\"", name));
    const api::switchover_request request{.to = name, .force = journal_.force, .by = journal_.by};
    const auto reply = co_await switch_over_for_restart(node_, request);
    if (!reply) co_return reply.error();
    if (const auto& why = reply->refused)
        co_return error{errc::refused, why->message, why->detail, why->hint};
    co_return result<void>();
}

// After the switchover, whose old primary the core starts as a standby.
task<result<void>> rolling_restart::wait_until_following() {
    const auto streams = [this] { return node_.server->last().core.streaming; };
    const bool back =
        co_await node_.cluster.changes.until(streams, platform::boot_now() + standby_stall_limit);
    if (back) co_return result<void>();
    co_return error{errc::needs_person,
                    fmt::format("the former primary {} is not streaming",
                                node_.cluster.quoted_name(node_.cluster.id())),
                    node_.peers.own_status().reason};
}

// The pause keeps the other nodes from failing over (R34).
task<result<void>> rolling_restart::restart_in_place() {
    report(fmt::format("restarting the primary {}", node_.cluster.quoted_name(node_.cluster.id())));
    // Clients can still write during this one, and it makes the shutdown checkpoint short.
    auto done = co_await node_.server->instance().checkpoint(restart_checkpoint_limit);
    if (done) done = check_may_continue();
    pause_note why{journal_.by, restart_title, {}, journal_.pause};
    if (done) done = co_await pause_for_work(node_, std::move(why));
    if (!done) co_return done;
    done = co_await node_.poolers.hold_for_restart();
    if (done) done = co_await stop_own(node_);
    if (done) done = co_await start_own(node_);
    // An operator has ended the pause, so end_pause() will not release the clients.
    if (!has_pause()) co_await node_.poolers.release_all();
    if (done) done = co_await end_pause();
    co_return done;
}

// Never fails: if the primary does not start, the end of the pause lets a standby take over.
task<result<void>> rolling_restart::start_primary() {
    if (!has_pause()) co_return result<void>();
    const auto started = co_await start_own_as_primary(node_);
    if (!started) node_.events.log.warning(one_line(started.error()));
    co_return result<void>();
}

task<result<void>> rolling_restart::end_pause() {
    if (!has_pause()) co_return result<void>();
    const auto resumed = co_await resume_as_leader(node_, journal_.by);
    co_await node_.poolers.release_all();
    co_return resumed;
}

task<void> resume_rolling_restart(switchover_context context) {
    const journal_file<restart_journal> file = restart_journal_file(context.host);
    const auto found = co_await file.read(restart_journal_limit);
    if (!found) context.events.log.warning(one_line(found.error()));
    const std::optional<restart_journal> journal = found.value_or(std::nullopt);
    if (!journal) co_return;
    const auto lock = context.operations.acquire(operation::kind::restart);
    if (!lock || !context.cluster.is_member()) {
        static_cast<void>(co_await file.remove(restart_journal_limit));
        co_return;
    }
    context.events.log.warning("resuming an interrupted rolling restart");
    rolling_restart restart(context, **lock, *journal, {});
    static_cast<void>(co_await restart.run(true));  // its event has the outcome
}

}  // namespace repld
