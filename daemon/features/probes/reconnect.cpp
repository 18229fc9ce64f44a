#include "features/probes/reconnect.hpp"

#include <string>
#include <utility>

#include "async/delay.hpp"
#include "node/limits.hpp"

namespace repld {

namespace {

// A reload that meets a failing attempt has no effect. Any more would not find another cause.
constexpr int reconnect_reloads = 3;
constexpr duration reconnect_reload_interval = std::chrono::milliseconds(300);

// When the upstream's server was started. Empty unless it is known to be running.
std::string upstream_start(const node_services& node) {
    const node_id upstream = node.server->last().core.upstream;
    const node_status* const status =
        node.peers.is_linked(upstream) ? node.peers.status(upstream) : nullptr;
    return status != nullptr && status->is_running() ? status->server_started_at : "";
}

struct reconnects {
    node_services node;
    std::string started{};
    int reloads_left = 0;

    bool is_due() {
        const std::string now = upstream_start(node);
        if (std::exchange(started, now) != now) reloads_left = now.empty() ? 0 : reconnect_reloads;
        const postgres::observation& seen = node.server->last();
        return reloads_left > 0 && seen.core.state == server_state::standby &&
               seen.walreceiver == 0 && node.server->doing().empty();
    }

    task<void> hasten() {
        --reloads_left;
        // After a failure PostgreSQL's own retry remains.
        static_cast<void>(co_await node.server->instance().reload(look_limit));
        co_await async::delay(reconnect_reload_interval);
        co_await node.server->observe();
    }
};

}  // namespace

void add_reconnect_job(scheduler& jobs, const node_services& node) {
    const auto state = std::make_shared<reconnects>(reconnects{node});
    jobs.add({.name = "reconnect",
              .runs_in = situation::any,
              .trigger = [state] { return state->is_due(); },
              .runs_at_start = false,
              .run = [state] { return state->hasten(); }});
}

}  // namespace repld
