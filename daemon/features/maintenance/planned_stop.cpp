#include "features/maintenance/planned_stop.hpp"

#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "api/server_facts.hpp"
#include "async/delay.hpp"
#include "core/quorum.hpp"
#include "features/archive/archive_monitor.hpp"
#include "features/maintenance/paused_primary.hpp"
#include "features/maintenance/unlogged_watch.hpp"
#include "features/poolers/pooler_coordinator.hpp"
#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "policy/successors.hpp"
#include "postgres/server/control/start_gate.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

// For a standby that has only just connected, or a primary that has only just been elected.
constexpr duration successor_patience = 2s;
// For a standby that is being restarted itself, as when all hosts upgrade at once.
constexpr duration successor_return_limit = 2min;
constexpr duration switchover_retry_interval = 100ms;
constexpr duration last_checkpoint_limit = 5min;
constexpr duration shutdown_stall_limit = 20s;
// For a few changes of the register, which take milliseconds each.
constexpr duration cluster_reaction_limit = 3s;
// For another node's shutdown or promotion, which that node ends when it stalls.
constexpr duration remote_work_limit = 10min;
// Hosts that are shut down together get their signals within this time.
constexpr duration shutdown_skew = 1s;
constexpr duration announcement_limit = 5min;
constexpr duration stop_report_interval = 5s;

// The other members that could be primary, by whether they have announced a stop.
struct successor_count {
    unsigned staying = 0;
    unsigned stopping = 0;
};

successor_count count_successors(const maintenance_context& node, const node_set& unfit) {
    successor_count count;
    for (const member& m : node.cluster.state()->members)
        if (m.id != node.cluster.id() && m.electable() && !unfit.contains(m.id))
            ++(node.has_announced_stop(m.id) ? count.stopping : count.staying);
    return count;
}

// The core chooses among the rest, and judges a standby that does not report its status.
task<node_set> find_unsuitable_standbys(const maintenance_context& node) {
    node_set unsuitable;
    const std::vector<standby_seen> standbys = node.server.last().core.standbys;
    for (const standby_seen& standby : standbys)
        if (co_await node.peers.refresh_status(standby.id, look_limit))
            unsuitable.insert(standby.id);
    for (const node_id id : successors(snapshot_of(node.cluster, node.peers), handover::planned))
        unsuitable.erase(id);
    co_return unsuitable;
}

// Another node is shutting down for a switchover, or is being promoted.
bool primary_is_changing(const maintenance_context& node) {
    const cluster_state& state = *node.cluster.state();
    if (node.cluster.leader() == 0 || state.paused) return false;
    return !node.cluster.view().writable ||
           (state.switchover && state.switchover->at != switchover_plan::phase::preparing);
}

bool is_dispensable(const maintenance_context& node) {
    const cluster_state& state = *node.cluster.state();
    if (state.switchover || primary_is_changing(node)) return false;
    if (node.cluster.leader() == 0) return true;
    // R23: without this node's only vote the successor would lose its lease.
    if (state.voters.size() == 1 && single_vote_is_moving(state)) return false;
    return !state.sync || !state.sync->members.contains(node.cluster.id());
}

// Never returns.
task<void> report_stop_progress(const request_context& context) {
    for (;;) {
        co_await async::delay(stop_report_interval);
        context.report("handover", "waiting until PostgreSQL can be stopped");
    }
}

}  // namespace

void planned_stop::announce(stop_cause cause) {
    ++announcements_;
    node_.publish_stopping(true);
    if (cause == stop_cause::host_shutdown) {
        host_shuts_down_ = true;
        keeps_role_ = false;
        node_.server.instance().gate().close_for_shutdown();
    } else {
        node_.host.spawn(expire_announcement(announcements_));
    }
}

void planned_stop::cancel_announcement() {
    if (host_shuts_down_) return;
    ++announcements_;
    keeps_role_ = false;
    node_.publish_stopping(false);
}

task<void> planned_stop::expire_announcement(std::uint64_t number) {
    const pid_t stopped = node_.server.last().postmaster;
    const auto is_over = [this, number, stopped] {
        const postgres::observation& seen = node_.server.last();
        const bool serves = seen.core.streaming || seen.core.state == server_state::primary;
        return node_.host.stopped() || number != announcements_ ||
               (serves && seen.postmaster != stopped);
    };
    co_await node_.cluster.changes.until(is_over, platform::boot_now() + announcement_limit);
    const auto is_prepared = [&] { return is_over() || !preparing_; };
    co_await node_.cluster.changes.until(is_prepared, boot_time::max());
    // The core limits this wait by primary_wait.
    const auto is_settled = [&] { return is_over() || !keeps_role_ || !node_.cluster.leads(); };
    if (node_.server.last().postmaster != stopped)
        co_await node_.cluster.changes.until(is_settled, boot_time::max());
    if (number == announcements_) cancel_announcement();
}

task<void> planned_stop::wait_until_dispensable() {
    // After this round trip the primary has the announcement, and this node knows of any
    // switchover that began before it.
    if (node_.cluster.leader() != 0 && !node_.cluster.leads())
        co_await node_.peers.refresh_status(node_.cluster.leader(), shutdown_skew);
    const boot_time latest = platform::boot_now() + remote_work_limit;
    boot_time deadline = platform::boot_now() + cluster_reaction_limit;
    while (!node_.cluster.leads() && !is_dispensable(node_) && platform::boot_now() < deadline) {
        if (primary_is_changing(node_))
            deadline = std::min(latest, platform::boot_now() + cluster_reaction_limit);
        co_await node_.cluster.changes.next(deadline);
    }
}

// When all hosts shut down together, the primary needs this node's vote for a clean shutdown, and
// this node must receive its last WAL or at least learn where that ends (R36).
task<void> planned_stop::outlast_primary() {
    const auto primary_stops = [this] {
        return node_.cluster.leader() != 0 && node_.has_announced_stop(node_.cluster.leader());
    };
    const auto is_decided = [&] { return node_.cluster.leader() == 0 || primary_stops(); };
    co_await node_.cluster.changes.until(is_decided, platform::boot_now() + shutdown_skew);
    const auto has_stopped = [&] {
        const node_status* primary = node_.peers.status(node_.cluster.leader());
        return node_.cluster.leads() || !primary_stops() ||
               (node_.cluster.state()->paused && primary->state == node_status::stopped);
    };
    co_await node_.cluster.changes.until(has_stopped,
                                         platform::boot_now() + successor_return_limit);
}

// False: it could not begin. The core ends a switchover that makes no progress.
task<bool> planned_stop::try_switchover(stop_cause cause, bool pause_poolers, node_set unfit) {
    co_await node_.server.observe();
    switch_over order;
    order.cause =
        cause == stop_cause::host_shutdown
            ? "the primary's host is shutting down or rebooting"
            : "PostgreSQL is being stopped or restarted by systemctl or a package upgrade";
    order.unsuitable = co_await find_unsuitable_standbys(node_);
    order.unsuitable.merge(unfit);
    if (!node_.cluster.state()->switchover) {
        // Forced: a pooler on this host may have been stopped already.
        poolers_.expect_switchover(pause_poolers, true);
        if (const auto& planned = node_.cluster.state()->planned) order.planned = planned->id;
        const auto begun = co_await node_.cluster.request(order, commit_limit);
        if (!begun) co_return false;
        warn_of_unfit_successor();
    }
    const auto is_over = [this] {
        return !node_.cluster.leads() || !node_.cluster.state()->switchover;
    };
    co_await node_.cluster.changes.until(is_over, boot_time::max());
    co_return true;
}

void planned_stop::warn_of_unfit_successor() const {
    const auto& plan = node_.cluster.state()->switchover;
    const node_status* const successor = plan ? node_.peers.status(plan->to) : nullptr;
    if (successor == nullptr) return;
    for (const diagnostic& problem : successor->troubles)
        if (problem.check == cause_id::fitness)
            node_.events.log.warning(fmt::format("handing over to {} for lack of a fit standby; {}",
                                                 node_.cluster.quoted_name(plan->to),
                                                 problem.text));
}

task<void> planned_stop::hand_over(stop_cause cause) {
    // A host that shuts down takes an unfit successor as its last choice (R37).
    node_set unfit;
    for (const member& m : node_.cluster.state()->members)
        if (const node_status* status = node_.peers.status(m.id); status && status->is_unfit())
            unfit.insert(m.id);
    if (cause == stop_cause::restart && !node_.cluster.state()->paused)
        unfit = co_await node_.find_unfit_standbys();
    if (!node_.cluster.state()->paused) co_await await_archiver(node_.server);
    const boot_time begun = platform::boot_now();
    boot_time deadline = begun + successor_patience;
    // The second switchover ignores the poolers, in case one of them has aborted the first.
    unsigned undone = 0;
    while (node_.cluster.leads() && !node_.cluster.state()->paused && undone < 2) {
        const bool ran = co_await try_switchover(cause, undone == 0, unfit);
        if (ran) {
            ++undone;
            continue;
        }
        const successor_count others = count_successors(node_, unfit);
        const bool one_returns = cause == stop_cause::restart && others.stopping > 0;
        const boot_time now = platform::boot_now();
        if (one_returns)
            deadline = std::min(begun + successor_return_limit, now + successor_patience);
        if (now >= deadline || (others.staying == 0 && !one_returns)) {
            if (cause == stop_cause::restart || unfit.empty()) co_return;
            unfit.clear();
            deadline = now + successor_patience;
        }
        co_await async::delay(switchover_retry_interval);
    }
}

// Under the lease, so that a slow shutdown checkpoint is not cut short by a fence.
task<void> planned_stop::stop_primary() {
    postgres::local_server& server = node_.server.instance();
    if (node_.server.last().postmaster == 0) co_return;
    const bool was_primary = node_.server.last().core.state == server_state::primary;
    const bool is_paused = node_.cluster.state()->paused.has_value();
    if (const auto databases = unlogged_.databases(); !databases.empty() && !is_paused)
        node_.events.record(
            {severity::warning,
             "unlogged_kept",
             fmt::format("stopping the primary without a switchover, which would empty the "
                         "unlogged tables in database {}",
                         fmt::join(databases, ", ")),
             {}});
    else if (!is_paused)
        node_.events.log.warning(
            keeps_role_ ? "no fit standby can take over; this node stays the primary while "
                          "PostgreSQL restarts"
                        : "no standby can take over; stopping the primary without a switchover");
    // Clients can still write during this one, and it makes the shutdown checkpoint short.
    const auto written = co_await server.checkpoint(last_checkpoint_limit);
    if (!written)
        node_.events.log.info(fmt::format("could not run a checkpoint before the shutdown: {}",
                                          written.error().message));
    const auto stopped =
        co_await node_.server.stop(postgres::stop_mode::fast, shutdown_stall_limit);
    if (!stopped) node_.events.log.warning(to_string(stopped.error()));
    co_await node_.server.observe();
    if (node_.cluster.state()->paused) {
        if (stopped && was_primary) co_await paused_primary_.record_shutdown();
        co_return;
    }
    if (keeps_role_) co_return;
    // The fence that precedes the release would hit a server that systemd has restarted.
    const auto released = [this] { return !node_.cluster.leads(); };
    co_await node_.cluster.changes.until(released, platform::boot_now() + cluster_reaction_limit);
}

task<void> planned_stop::prepare(stop_cause cause) {
    // Both PostgreSQL's unit and the daemon's report a shutdown, not always in this order.
    const auto is_idle = [this] { return !preparing_; };
    co_await node_.cluster.changes.until(is_idle, boot_time::max());
    if (prepared_for_shutdown_) co_return;
    const bool host = cause == stop_cause::host_shutdown;
    announce(cause);
    if (!node_.cluster.is_member()) co_return;
    preparing_ = true;
    co_await node_.server.observe();  // the core learns that it must not start the server
    const auto step_back = [this, host]() -> task<void> {
        co_await wait_until_dispensable();
        if (host && !node_.cluster.leads()) co_await outlast_primary();
    };
    if (!node_.cluster.leads()) co_await step_back();
    // A standby may have been promoted meanwhile.
    if (node_.cluster.leads()) {
        const bool has_unlogged_rows = co_await unlogged_.survey();  // R58
        if (!has_unlogged_rows) co_await hand_over(cause);
        if (!node_.cluster.leads()) {
            co_await step_back();
            // systemd would kill it, and leave half a file.
            co_await node_.server.instance().finish_archive_command();
        } else if (host || !node_.cluster.state()->paused) {
            keeps_role_ = !host_shuts_down_;
            co_await stop_primary();
        }
    }
    preparing_ = false;
    prepared_for_shutdown_ = host;
    node_.cluster.changes.notify();
}

task<api::prepare_stop_response> planned_stop::prepare_unit_stop(api::prepare_stop_request request,
                                                                 request_context context) {
    api::prepare_stop_response response;
    response.node = node_.host.config.node.name;
    if (node_.server.last().postmaster != request.pid) co_await node_.server.observe();
    response.managed = node_.cluster.is_member() && request.pid > 0 &&
                       node_.server.last().postmaster == request.pid;
    postgres::start_gate& gate = node_.server.instance().gate();
    if (!response.managed || gate.in_own_stop()) {
        response.text = response.managed ? "repld itself is stopping PostgreSQL"
                                         : "this server is not managed by this repld";
        co_return response;
    }
    const stop_cause cause =
        request.host_shutdown ? stop_cause::host_shutdown : stop_cause::restart;
    node_.events.log.info(request.host_shutdown
                              ? "systemd is stopping PostgreSQL because the host is shutting down"
                              : "systemd is stopping PostgreSQL");
    const auto unit_stop = gate.begin_unit_stop();
    using asio::experimental::awaitable_operators::operator||;
    auto either = prepare(cause) || report_stop_progress(context);
    co_await std::move(either);
    const node_id primary = node_.cluster.leader();
    response.text = primary == 0 ? "PostgreSQL can be stopped; there is currently no primary"
                                 : fmt::format("PostgreSQL can be stopped; the primary is {}",
                                               node_.cluster.quoted_name(primary));
    co_return response;
}

}  // namespace repld
