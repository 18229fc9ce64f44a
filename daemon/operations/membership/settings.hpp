// `cluster settings`: read on any node, changed by the leader.
#pragma once

#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

void add_settings_command(command_table& table, const node_services& node);

}  // namespace repld
