// How a daemon ends: alone, or with its host.
#include "core/quorum.hpp"
#include "daemon.hpp"
#include "platform/boottime.hpp"
#include "services/limits.hpp"
#include "status/status_exchange.hpp"

namespace repld {

namespace {

// By default a container is killed ten seconds after it was told to stop.
constexpr duration hand_over_limit = std::chrono::seconds(8);
constexpr duration last_checkpoint_limit = std::chrono::seconds(10);
constexpr duration last_stop_limit = std::chrono::seconds(20);
constexpr duration last_step_limit = std::chrono::seconds(25);

task<void> hand_over(node_parts& here) {
    const boot_time until = platform::boot_now() + hand_over_limit;
    here.poolers.expect_switchover(false);  // there is no time to wait for open transactions
    const switch_over to_the_best{};
    const auto begun = co_await here.core.request(to_the_best, commit_limit);
    if (!begun) co_return;
    const auto over = [&here] { return !here.leads() || !here.state()->switchover; };
    if (co_await here.changes.until(over, until)) {
        // R23: without this node's only vote the successor is neither elected nor kept.
        const auto moved = [&here] {
            const cluster_state& s = *here.state();
            return here.leads() || s.voters.size() > 1 ||
                   (!s.switchover && !single_vote_is_moving(s));
        };
        co_await here.changes.until(moved, until);
        co_return;
    }
    abort_switchover enough;
    enough.by = "the end of the host";
    const auto aborted = co_await here.core.request(enough, commit_limit);
    if (!aborted) here.log.info("the switchover goes on: " + aborted.error().message);
}

task<void> step_down_with_host(node_parts& here) {
    // This makes the shutdown checkpoint of the stop that follows short.
    if (here.leads()) {
        const auto written = co_await here.server->server().checkpoint(last_checkpoint_limit);
        if (!written) here.log.info("no checkpoint before the stop: " + written.error().message);
    }
    step_down order;
    order.why = "its host goes down";
    order.host_ends = true;
    const auto left = co_await here.core.request(order, last_step_limit);
    if (!left) here.log.warning("could not give up everything in time: " + left.error().message);
}

}  // namespace

task<void> node_daemon::leave(std::string why) {
    if (node_.leaving) co_return;
    ending_.leaving = true;
    // After the request nobody renews the lease, and the next daemon needs the rest of it.
    const bool primary = node_.leads() && node_.core.core().view().writable;
    if (primary) co_await node_.poolers.end();
    // Once this process has ended, only the guard watches the lease. The server stays writable only
    // if the guard has confirmed that.
    step_down order{std::move(why)};  // named: g++ 12 destroys an unnamed aggregate twice here
    const auto left = co_await node_.core.request(std::move(order), std::chrono::seconds(25));
    if (!left)
        node_.log.warning("ends before its PostgreSQL was up again: " + left.error().message);
    if (!primary) co_await node_.poolers.end();
    co_await node_.slots.release();
    // The links need one turn of the loop to send the release.
    asio::steady_timer last(node_.loop, std::chrono::milliseconds(50));
    co_await last.async_wait(as_result);
    stop();
}

// Gives the lease up in order, so that the others need not wait until it runs out.
task<void> node_daemon::leave_with_host() {
    if (node_.leaving) co_return;
    ending_.leaving = true;
    node_.log.info("the host goes down");
    node_.host_shuts_down = true;
    publish_status(node_);
    if (node_.server && node_.leads()) co_await hand_over(node_);
    co_await step_down_with_host(node_);
    co_await node_.poolers.end();
    if (node_.server) {
        const auto stopped =
            co_await node_.server->server().stop(postgres::stop_mode::fast, last_stop_limit);
        if (!stopped) node_.log.warning("could not stop PostgreSQL: " + stopped.error().message);
    }
    asio::steady_timer last(node_.loop, std::chrono::milliseconds(50));
    co_await last.async_wait(as_result);
    stop();
}

}  // namespace repld
