// Promotions that an operator requests. The core decides whether they are allowed; this code warns
// of their cost and waits for the outcome.
#pragma once

#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class access_keeper;
class server_host;

struct promotion_context : node_services {
    server_host* wal_source;  // null on a witness
    // Resets failover_limit on all nodes.
    std::function<task<void>()> acknowledge_failovers;
    const access_keeper& access;
};

void add_promotion_commands(command_table& table, const promotion_context& ctx);

}  // namespace repld
