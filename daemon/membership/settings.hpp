// `cluster settings`: read on any node, changed by the leader.
#pragma once

#include "commands/table.hpp"

namespace repld {

void add_settings_command(command_table& table, local_node& here);

}  // namespace repld
