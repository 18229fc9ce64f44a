// The core's remedy for a cluster without a primary: collects its input and formats it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "api/failover.hpp"
#include "node/cluster.hpp"
#include "node/peers.hpp"

namespace repld {

struct survey {
    std::map<node_id, api::node_explanation> explanations;  // of the other nodes that answer
    node_reports reports;                                   // of those and this node
};

// Asks all linked members at once.
task<survey> survey_members(const cluster_service& cluster, peer_service& peers);

// The command to run on `found.at`; empty if there is none. `needs_token`: a join does.
[[nodiscard]] std::string command_of(const remedy& found, const node_reports& reports,
                                     bool needs_token = false);
// What to do, and what it costs.
[[nodiscard]] std::vector<std::string> describe(const remedy& found, const node_reports& reports,
                                                bool needs_token);
[[nodiscard]] std::vector<std::string> describe_loss(const remedy& found);
// Why `order` cannot get `needed.at` elected. Nothing while a node's problem may be temporary.
[[nodiscard]] std::optional<error> why_promotion_fails(const remedy& needed,
                                                       const node_reports& reports,
                                                       const stand_for_election& order);
// Nothing if no action is needed.
[[nodiscard]] std::optional<api::recommendation> recommendation_of(const remedy& found,
                                                                   const node_reports& reports,
                                                                   bool needs_token);

}  // namespace repld
