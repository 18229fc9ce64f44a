#include "probes/limit_overrides.hpp"

#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration override_interval = std::chrono::seconds(3);

}  // namespace

task<void> limit_override_watch::run() {
    const activity dropping{
        "settings", "remove repld's override of a limit from postgresql.auto.conf",
        "Use ALTER SYSTEM RESET for the entries there whose value begins with \"+\"."};
    while (!host_.stopped()) {
        co_await host_.beat.next(timer_, override_interval);
        if (host_.stopped()) co_return;
        const server_observation& seen = server_.last().core;
        // The control file of a standby that does not stream may be about to change.
        const bool standby = seen.state == server_state::standby && seen.streaming;
        if ((!standby && seen.state != server_state::primary) || server_.busy()) continue;
        const auto dropped = co_await server_.instance().drop_limit_overrides(standby, look_limit);
        health_.report(dropping, dropped);
    }
}

}  // namespace repld
