// Reports a backup tool that has streamed WAL beyond a fork, and so can never resume by itself.
#pragma once

#include "node/services.hpp"

#include "node/scheduler.hpp"

namespace repld {

// Runs until the daemon stops.
void add_stranded_receivers_job(scheduler& jobs, const node_services& node);

}  // namespace repld
