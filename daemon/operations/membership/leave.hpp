// `node leave` and the `unregister` commands. The core removes the member; this code drops its slot
// on the primary, and releases the server on the host that leaves.
#pragma once

#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class access_keeper;
class host_proofs;
class join_state;
class peer_list;
class slot_keeper;

struct leave_context : node_services {
    const host_proofs& proofs;
    slot_keeper& slots;
    peer_list& addresses;
    join_state& joining;
    // Pauses the cluster, and returns when it is certain whether that has happened.
    std::function<task<result<void>>(pause_note)> pause;
    access_keeper& access;
};

void add_leave_command(command_table& table, const leave_context& ctx);

// Waits on the leader until that member, whose removal is agreed, is gone: neither a vote nor a
// synchronous commit may depend on it (R22). `hint`: for the error after `limit`.
task<result<void>> await_removal(cluster_service& cluster, node_id id, duration limit,
                                 const char* hint);

}  // namespace repld
