// `cluster pause` and `cluster resume` (R34). The leader commits both; a forced resume runs on the
// receiving node, because it is meant for a cluster without a leader.
#pragma once

#include <string>
#include <vector>

#include "api/operations.hpp"
#include "node/commands/table.hpp"
#include "node/operation_lock.hpp"
#include "node/services.hpp"

namespace repld {

void add_pause_commands(command_table& table, const node_services& node,
                        const operation_lock& operations);

// Resumes the cluster in the name of `by`. Precondition: it is paused for this node.
task<result<void>> resume_as_leader(const node_services& node, std::string by, bool force = false);

// An operator has seen the failovers, so failover_limit counts from now on. Every node keeps its
// own count, so all are asked.
task<std::vector<api::acknowledgement>> acknowledge_everywhere(cluster_service& cluster,
                                                               peer_service& peers);

}  // namespace repld
