// Decides the next step of a planned switchover, for the leader. Pure.
#pragma once

#include "core/cluster_state.hpp"
#include "core/time.hpp"

namespace repld {

// A plan that could not begin for this long (no leader, no daemon) is dropped: the person who chose
// the time may be busy with something else.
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

}  // namespace repld
