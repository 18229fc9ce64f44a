// What the loss of each host or location would mean now.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "api/promotion_concern.hpp"
#include "api/whatif.hpp"
#include "node/cluster.hpp"
#include "node/peers.hpp"

namespace repld {

class command_table;

// The part of its status that a node sends for the forecasts of the others.
[[nodiscard]] readiness own_readiness(const cluster_service& cluster, const peer_service& peers);

// Why that node's commits do not all wait for synchronous standbys; empty: they do, or nothing is
// known (null).
[[nodiscard]] std::string unsafe_commits_of(const node_status* status);

// From the last statuses of this node and the `reachable` members. Precondition: it is in a
// cluster.
[[nodiscard]] forecast_input collect_input(const cluster_service& cluster,
                                           const peer_service& peers, const node_set& reachable);

// These two use the last known statuses and do no I/O.
// A row for each host, then one for each location; none outside a cluster.
[[nodiscard]] std::vector<api::whatif_row> whatif_rows(const cluster_service& cluster,
                                                       const peer_service& peers);
// The name of the verdict for each member. Precondition: the node is in a cluster.
[[nodiscard]] std::map<node_id, std::string> whatif_verdicts(const cluster_service& cluster,
                                                             const peer_service& peers);

struct whatif_context {
    const cluster_service& cluster;
    peer_service& peers;
    const std::vector<concern_source>& concern_sources;
};

void add_whatif_command(command_table& table, const whatif_context& ctx);

}  // namespace repld
