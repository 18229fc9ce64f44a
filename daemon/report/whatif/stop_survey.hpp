// Collects the facts for judge_stop(). Precondition of both: the node is in a cluster.
#pragma once

#include "node/cluster.hpp"
#include "node/peers.hpp"
#include "report/whatif/stop_verdict.hpp"

namespace repld {

// From the last statuses of this node and the `reachable` members, without the reservations.
[[nodiscard]] stop_facts known_stop_facts(const cluster_service& cluster, const peer_service& peers,
                                          const node_set& reachable);

// Asks every other member for its status and its reservation. One that does not answer is away.
[[nodiscard]] task<stop_facts> survey_stop_facts(cluster_service& cluster, peer_service& peers);

}  // namespace repld
