// Reports the failures of restore_command that the gate keeps away from recovery.
#pragma once

#include "server/server_context.hpp"

#include "node/scheduler.hpp"

namespace repld {

// Runs until the daemon stops. The references outlive it.
void add_restore_command_job(scheduler& jobs, postgres::local_server& server,
                             const server_host_context& context, const postgres::observation& last);

}  // namespace repld
