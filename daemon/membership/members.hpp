// `node voter`, `node adopt`, and the `register` commands that repmgr's users type.
#pragma once

#include "commands/table.hpp"
#include "services/services.hpp"

namespace repld {

void add_member_commands(command_table& table, const node_services& services);

}  // namespace repld
