// Reports a backup tool that has streamed WAL beyond a fork, and so can never resume by itself.
#pragma once

#include "services/services.hpp"

namespace repld {

// Runs until the daemon stops.
[[nodiscard]] task<void> watch_for_stranded_receivers(node_services node);

}  // namespace repld
