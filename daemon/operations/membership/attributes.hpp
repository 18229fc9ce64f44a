// The attributes of a member: `node set`, `node drain` and `node undrain` (R46), and a repld.yaml
// that disagrees with them.
#pragma once

#include <vector>

#include "config/host_config.hpp"
#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class host_reservation;

void add_attribute_commands(command_table& table, const node_services& services,
                            const host_reservation& reservation);

// One problem for each value that `file` states and the cluster has otherwise.
[[nodiscard]] std::vector<diagnostic> find_disagreements(const config::node_section& file,
                                                         const member& known);

}  // namespace repld
