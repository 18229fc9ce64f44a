// Ends a standby's wait for its next attempt to stream, once its upstream is back.
#pragma once

#include "services/services.hpp"

namespace repld {

// PostgreSQL retries after wal_retrieve_retry_interval, and commits would wait as long. Runs until
// the daemon stops. Precondition: a data node.
task<void> hasten_reconnects(node_services node);

}  // namespace repld
