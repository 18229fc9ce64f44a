// The new host's part of a join: `node join` and `witness join`.
#pragma once

#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class host_proofs;
class join_state;
class peer_list;
class secrets_writer;
class server_copies;

struct join_context : node_services {
    const host_proofs& proofs;
    secrets_writer& secrets;
    peer_list& addresses;
    join_state& joining;
    server_copies* copies;  // null on a witness
};

void add_join_commands(command_table& table, const join_context& ctx);

}  // namespace repld
