// `cluster settings`: read on any node, changed by the leader.
#pragma once

#include "commands/table.hpp"
#include "services/cluster.hpp"
#include "services/peers.hpp"

namespace repld {

void add_settings_command(command_table& table, cluster_service& cluster,
                          const peer_service& peers);

}  // namespace repld
