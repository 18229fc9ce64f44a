// `standby switchover` (R38): makes the checks, gives the order to the core, and reports its
// progress.
#pragma once

#include "api/switchover.hpp"
#include "node/commands/table.hpp"
#include "node/operation_lock.hpp"
#include "node/services.hpp"

namespace repld {

class asked_switchovers;
class foreign_slot_keeper;
class pooler_coordinator;
class server_host;
class slot_publisher;

struct switchover_context : node_services {
    asked_switchovers& asked;
    pooler_coordinator& poolers;
    foreign_slot_keeper& foreign_slots;
    slot_publisher& slots;
    const server_host* server_tasks;  // null on a witness
    operation_lock& operations;
};

// The switchover of a rolling restart, which checks the parameters of the nodes itself.
// Precondition: this node leads.
task<api::reply<api::switchover_response>> switch_over_for_restart(const switchover_context& ctx,
                                                                   api::switchover_request request);

// Also adds "server facts", with which the leader examines the other nodes.
void add_switchover_commands(command_table& table, const switchover_context& ctx);

}  // namespace repld
