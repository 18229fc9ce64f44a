// `node voter`, `node adopt`, and the `register` commands that repmgr's users type.
#pragma once

#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

void add_member_commands(command_table& table, const node_services& services);

}  // namespace repld
