// The attributes of a member: `node set`, `node drain` and `node undrain` (R46), and a repld.yaml
// that disagrees with them.
#pragma once

#include <optional>
#include <vector>

#include "commands/table.hpp"
#include "config/host_config.hpp"
#include "services/services.hpp"

namespace repld {

void add_attribute_commands(command_table& table, const node_services& services);

// Refuses `feature` while a member runs a release that would ignore it, and drop it as the leader.
[[nodiscard]] std::optional<error> check_all_upgraded(const cluster_service& cluster,
                                                      const peer_service& peers,
                                                      const char* feature);

// The same for members that are unreachable, which would be refused when they return. Only the
// leader checks: the node where a command was typed may have started after they went down.
[[nodiscard]] std::optional<error> check_absent_upgraded(const cluster_service& cluster,
                                                         const peer_service& peers,
                                                         const char* feature, bool has_force);

// One problem for each value that `file` states and the cluster has otherwise.
[[nodiscard]] std::vector<host_trouble> find_disagreements(const config::node_section& file,
                                                           const member& known);

}  // namespace repld
