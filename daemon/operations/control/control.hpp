// `node service`, `standby replay` and `node start-check`.
#pragma once

#include "api/control.hpp"
#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class major_upgrade;
class paused_primary_restart;
class planned_stop;
class pooler_coordinator;

struct control_context : node_services {
    pooler_coordinator& poolers;
    const major_upgrade& upgrade;
    paused_primary_restart* paused_primary;  // null on a witness, like `stops`
    planned_stop* stops;
};

void add_control_commands(command_table& table, const control_context& ctx);

// In service.cpp.
task<result<api::service_response>> run_service(const control_context& ctx,
                                                const api::service_request& request,
                                                const request_context& call);

}  // namespace repld
