// --node: passes an operator's command to another member, and runs those that others pass here.
#pragma once

#include "node/services.hpp"

namespace repld {

class command_table;
class dispatcher;

// `requests` must outlive the table's last request.
void add_remote_commands(command_table& table, const node_services& node, dispatcher& requests);

}  // namespace repld
