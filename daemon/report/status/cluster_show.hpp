// The content of `cluster show`: the nodes, and the warnings that an operator should read. Pure.
#pragma once

#include "api/status.hpp"
#include "net/peer_mesh.hpp"
#include "node/status_board.hpp"

namespace repld {

// Only the leader measures how long a pause has lasted; the others use its status `primary`, which
// is `age` old. Zero: not known.
[[nodiscard]] duration paused_since(const node_view& view, bool is_leader,
                                    const node_status* primary, duration age);

[[nodiscard]] api::cluster_summary summarize(const status_board& board, const cluster_state& state,
                                             const node_view& view, node_id self, boot_time now);
// With all warnings, including those that keep_root_causes() would remove.
[[nodiscard]] api::cluster_report describe_cluster(const status_board& board,
                                                   const cluster_state& state,
                                                   const node_view& view, node_id self,
                                                   boot_time now,
                                                   const std::vector<net::link_status>& links = {});

}  // namespace repld
