#include "features/probes/limit_overrides.hpp"

#include "node/limits.hpp"

namespace repld {

namespace {

constexpr duration override_interval = std::chrono::seconds(3);
const activity override_removal{
    cause_id::settings, "remove repld's override of a limit from postgresql.auto.conf",
    "Use ALTER SYSTEM RESET for the entries there whose value begins with \"+\"."};

task<void> drop_overrides(server_service& server, health_monitor& health) {
    const server_observation& seen = server.last().core;
    // The control file of a standby that does not stream may be about to change.
    const bool standby = seen.state == server_state::standby && seen.streaming;
    if (!standby && seen.state != server_state::primary) co_return;
    const auto dropped = co_await server.instance().drop_limit_overrides(standby, look_limit);
    health.report(override_removal, dropped);
}

}  // namespace

void add_limit_overrides_job(scheduler& jobs, server_service& server, health_monitor& health) {
    jobs.add({.name = "limit overrides",
              .runs_in = situation::non_member,
              .interval = every(override_interval),
              .runs_at_start = false,
              .run = [&server, &health] { return drop_overrides(server, health); }});
}

}  // namespace repld
