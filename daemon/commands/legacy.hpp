// Commands that still take and return JSON: a row for each in rows.inc.
#pragma once

#include <string>

#include "api/client.hpp"
#include "commands/answers.hpp"

namespace repld {

class command_table;
class local_node;
class node_parts;

struct command_call {
    json args{};
    node_id from = 0;  // the peer that asks; 0: a person at this node's socket, or a new host
    net::progress_sink progress{};
};
using command_handler = task<json>(node_parts& here, command_call call);

void add_untyped_commands(command_table& table, node_parts& here);
// Null: there is no such row.
[[nodiscard]] const api::command_spec* find_untyped_command(const std::string& name);

}  // namespace repld
