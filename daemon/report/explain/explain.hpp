// `cluster explain` (P6): every node describes its role, the reason for it, and what it is waiting
// for. What blocks an election follows from that.
#pragma once

#include "async/disk_worker.hpp"
#include "node/commands/table.hpp"
#include "node/operation_lock.hpp"
#include "node/services.hpp"

namespace repld {

class failover_summaries;
class host_proofs;
class peer_list;

struct explain_context : node_services {
    const peer_list& addresses;
    async::disk_worker& disk_space;  // measures the server's disks
    failover_summaries& failovers;
    std::function<task<void>()> check_configuration;
    const operation_lock& operations;
    std::function<std::vector<diagnostic>()> findings;  // the root causes in `cluster show`
    const host_proofs& proofs;
};

void add_explain_commands(command_table& table, const explain_context& ctx);

}  // namespace repld
