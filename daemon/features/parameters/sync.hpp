// `node sync`: this node takes over another one's rules and parameters, once.
#pragma once

#include "node/services.hpp"

namespace repld {

class command_table;

// Also adds `cluster hba`, which replaces the same files.
void add_sync_commands(command_table& table, const node_services& node);

}  // namespace repld
