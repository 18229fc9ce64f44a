// A pause and a switchover, for people and programs.
#pragma once

#include <nlohmann/json.hpp>

#include "core/cluster_state.hpp"
#include "core/node.hpp"
#include "services/node_status.hpp"

namespace repld {

// A pause for people and programs: by, reason, since, and the time that is left. `since`: how long
// it has lasted; zero: not known.
[[nodiscard]] nlohmann::json describe_pause(const pause_note& pause, duration since);

// How long the pause has lasted, by the leader's report. `primary`: the leader's status, and its
// age. `leader_here`: this node is the leader.
[[nodiscard]] duration paused_since(const node_view& view, bool leader_here,
                                    const node_status* primary, duration age);
// The operation in progress, or planned, or null.
[[nodiscard]] nlohmann::json describe_operation(const cluster_state& state);
// Switchovers that the leader was asked for and that have not begun. `leader`: its status, if any.
[[nodiscard]] nlohmann::json describe_waiting(const cluster_state& state,
                                              const node_status* leader);

}  // namespace repld
