#include "probes/limit_overrides.hpp"

#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration override_interval = std::chrono::seconds(3);

}  // namespace

limit_override_watch::limit_override_watch(local_node& here) : here_(here), timer_(here.loop) {}

task<void> limit_override_watch::run() {
    const activity dropping{
        "settings", "remove repld's override of a limit from postgresql.auto.conf",
        "Use ALTER SYSTEM RESET for the entries there whose value begins with \"+\"."};
    while (!here_.stopped) {
        co_await here_.beat.next(timer_, override_interval);
        if (here_.stopped) co_return;
        const server_observation& seen = here_.server->last().core;
        // The control file of a standby that does not stream may be about to change.
        const bool standby = seen.state == server_state::standby && seen.streaming;
        if ((!standby && seen.state != server_state::primary) || !here_.server->doing().empty())
            continue;
        const auto dropped =
            co_await here_.server->server().drop_limit_overrides(standby, look_limit);
        here_.health.report(dropping, dropped);
    }
}

}  // namespace repld
