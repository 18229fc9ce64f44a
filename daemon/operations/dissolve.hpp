// `cluster dissolve` (R51): removes repld from a running cluster, and leaves ordinary streaming
// replication. The leader commits a pause that only it can end, leaves, and then tells the others
// to leave. Each node's part can be repeated, also without the others.
#pragma once

#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class host_proofs;
class join_state;
class operation_lock;
class peer_list;
class slot_keeper;

struct dissolve_context : node_services {
    const host_proofs& proofs;
    slot_keeper& slots;
    peer_list& addresses;
    join_state& joining;
    const operation_lock& operations;
};

void add_dissolve_commands(command_table& table, const dissolve_context& ctx);

}  // namespace repld
