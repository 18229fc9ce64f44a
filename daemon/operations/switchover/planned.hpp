// `standby switchover --at`. The plan is in the cluster state, so it outlives commands and daemons.
// When the leader's wall clock reaches the time, its daemon begins the switchover like an
// operator's request, with all checks.
#pragma once

#include "api/switchover.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

// A plan that could not begin for this long (no leader, no daemon) is dropped: the operator who
// chose the time may be busy with something else.
inline constexpr duration planned_grace = std::chrono::minutes(5);
inline constexpr duration planned_ahead_max = std::chrono::hours(24 * 31);

enum class planned_moment {
    waits,
    begins,
    missed,
    not_ours  // another node led when it was planned
};

// `wall`: this host's wall clock, since 1970.
[[nodiscard]] constexpr planned_moment judge_planned(const planned_switchover& plan, node_id leader,
                                                     duration wall) {
    if (plan.from != leader) return planned_moment::not_ours;
    if (wall < plan.at) return planned_moment::waits;
    return wall < plan.at + planned_grace ? planned_moment::begins : planned_moment::missed;
}

// Precondition: this node leads, and `response` has the findings of the checks.
task<result<api::switchover_response>> schedule_switchover(const node_services& ctx, node_id to,
                                                           api::switchover_request request,
                                                           api::switchover_response response);

// Runs on a data node until the daemon stops.
void add_planned_switchover_job(scheduler& jobs, const node_services& ctx);

}  // namespace repld
