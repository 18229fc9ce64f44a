// `cluster parameter`, on the node where it was typed.
#pragma once

#include "node/services.hpp"

namespace repld {

class command_table;

// Also the requests that it and a rolling restart send to other nodes.
void add_parameter_commands(command_table& table, const node_services& node);

}  // namespace repld
