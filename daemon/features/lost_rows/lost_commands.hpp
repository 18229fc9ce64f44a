// `cluster lost` and the requests behind it. Reports and rows go only to this host's operator and
// to data nodes.
#pragma once

#include "node/commands/table.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld::lost {

void add_lost_commands(command_table& table, const node_services& services);

// Removes this node's reports after lost_rows_retention, until the daemon stops.
void add_expiry_job(scheduler& jobs, const node_services& services);

}  // namespace repld::lost
