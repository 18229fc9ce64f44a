// Reports a backup tool that has streamed WAL beyond a fork, and so can never resume by itself.
#pragma once

#include "services/services.hpp"

#include "services/scheduler.hpp"

namespace repld {

// Runs until the daemon stops.
void add_stranded_receivers_job(scheduler& jobs, const node_services& node);

}  // namespace repld
