// `cluster restart`.
#pragma once

#include "operations/switchover/switchover.hpp"

namespace repld {

void add_restart_command(command_table& table, const switchover_context& ctx);

}  // namespace repld
