// Returns free heap to the kernel. glibc keeps what a large comparison or report has used.
#pragma once

#include "node/services.hpp"

namespace repld {

void add_memory_job(scheduler& jobs, const node_services& services);

}  // namespace repld
