// What `doctor` and a switchover report about the poolers.
#pragma once

#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "config/host_config.hpp"
#include "operations/switchover/switchover_checks.hpp"

namespace repld {

class local_node;

// Connects to each console. Returns the members that a node adds to its server facts.
[[nodiscard]] task<nlohmann::json> pooler_facts(std::vector<config::pooler_section> poolers);

// For the node's status: "abort" if any pooler has that `when_busy`, else "continue"; empty: none.
[[nodiscard]] std::string pooler_policy(const std::vector<config::pooler_section>& poolers);

// For a data node whose daemon does not answer the leader, by its last status. Nothing: it has no
// poolers. Blocked: they have `when_busy: abort`, and the host is evidently up.
[[nodiscard]] std::optional<finding> check_unreached_poolers(const local_node& here,
                                                             const member& m);

// Adds the findings about the poolers of all data nodes. `facts`: their server facts.
void check_poolers(const local_node& here, const std::map<node_id, nlohmann::json>& facts,
                   std::vector<finding>& findings);

}  // namespace repld
