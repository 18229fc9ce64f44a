// How a daemon ends: alone, or with its host.
#include <spdlog/fmt/fmt.h>

#include "async/spawn.hpp"
#include "daemon.hpp"
#include "node/gather.hpp"
#include "notify.hpp"
#include "platform/boottime.hpp"
#include "postgres/server/control/start_gate.hpp"

namespace repld {

namespace {

constexpr duration takeover_slack = std::chrono::seconds(3);
constexpr duration step_down_limit = std::chrono::seconds(25);
// Counts from the last progress of the shutdown.
constexpr duration last_stop_limit = std::chrono::seconds(20);
constexpr duration delivery_limit = std::chrono::milliseconds(500);
constexpr duration timeout_extension_interval = std::chrono::seconds(10);

// A release leaves only after the guard is disarmed and the register is on disk. Without it the
// other members wait for the lease to expire.
task<void> deliver_last_messages(node_parts& node) {
    // A node that still leads has released nothing, and its successor needs the rest of the lease.
    if (!node.server || node.state() == nullptr || node.leads()) co_return;
    const auto all_sent = [&node] { return !node.core.core().withholds_actions(); };
    const duration lease = node.state()->settings.lease_duration;
    co_await node.changes.until(all_sent, platform::boot_now() + lease);
    // A link keeps its order, so an answer proves that everything before it has arrived.
    std::vector<task<bool>> calls;
    for (const member& m : node.state()->members)
        if (m.id != node.id())
            calls.push_back(node.services.peers.refresh_status(m.id, delivery_limit));
    co_await all_of(std::move(calls));
}

// Each step of a shutdown has its own limit, so TimeoutStopSec= need only catch a hung daemon.
task<void> extend_stop_timeout(node_parts& node) {
    const auto extension = 3 * timeout_extension_interval / std::chrono::microseconds(1);
    asio::steady_timer timer(node.loop);
    while (!node.stopped) {
        notify_systemd(fmt::format("EXTEND_TIMEOUT_USEC={}", extension));
        timer.expires_after(timeout_extension_interval);
        co_await timer.async_wait(as_result);
    }
}

}  // namespace

task<void> node_daemon::leave(std::string why) {
    if (node_.leaving) co_return;
    ending_.leaving = true;
    // R31: a daemon that has just started would fence its server, so it completes the takeover
    // first. In a pause that means waiting for the lease of the previous daemon to expire.
    if (node_.leads()) {
        const auto renewed = [this] {
            const node_view v = node_.core.core().view();
            return !node_.leads() || (v.writable && 2 * v.reached > v.voters);
        };
        const duration lease = node_.state()->settings.lease_duration;
        co_await node_.changes.until(renewed, node_.process.started + lease + takeover_slack);
    }
    // After the request nobody renews the lease, and the next daemon needs the rest of it.
    const bool primary = node_.leads() && node_.core.core().view().writable;
    if (primary) co_await node_.own_poolers.end();
    if (primary) co_await node_.metadata.save_events();
    // systemd would queue the start of a fenced server behind this unit's stop job, so that start
    // is left to the next daemon.
    if (node_.server && node_.leads() && !node_.state()->paused && started_by_systemd() &&
        !node_.config.postgres->service.start.empty())
        node_.server->server().gate().close_for_shutdown();
    // Once this process has ended, only the guard watches the lease. The server stays writable only
    // if the guard has confirmed that.
    step_down order{std::move(why)};
    const auto left = co_await node_.core.request(std::move(order), step_down_limit);
    if (!left)
        node_.log.warning(
            fmt::format("exiting before PostgreSQL is running again: {}", left.error().message));
    if (!primary) co_await node_.own_poolers.end();
    co_await node_.slots.release();
    if (node_.server && !node_.leads()) co_await node_.metadata.save_events();
    co_await deliver_last_messages(node_);
    stop();
}

task<void> node_daemon::leave_with_host() {
    if (node_.leaving) co_return;
    ending_.leaving = true;
    node_.log.info("the host is shutting down");
    async::spawn(node_.loop.get_executor(), extend_stop_timeout(node_));
    if (node_.maintenance)
        co_await node_.maintenance->stops.prepare(stop_cause::host_shutdown);
    else
        node_.statuses.announce_shutdown(true);
    step_down order;
    order.why = "the host is shutting down";
    order.host_ends = true;
    const auto left = co_await node_.core.request(order, step_down_limit);
    if (!left)
        node_.log.warning(fmt::format("could not step down in time: {}", left.error().message));
    co_await node_.own_poolers.end();
    if (node_.server) co_await node_.server->look();
    if (node_.server && (node_.server->last().core.state != server_state::stopped ||
                         node_.server->last().reads_lost_rows)) {
        const auto stopped =
            co_await node_.services.server->stop(postgres::stop_mode::fast, last_stop_limit);
        if (!stopped)
            node_.log.warning(
                fmt::format("could not stop PostgreSQL: {}", stopped.error().message));
    }
    if (node_.server) co_await node_.metadata.save_events();
    co_await deliver_last_messages(node_);
    stop();
}

}  // namespace repld
