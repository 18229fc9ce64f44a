// Ends a standby's wait for its next attempt to stream, once its upstream is back.
#pragma once

#include "node/services.hpp"

#include "node/scheduler.hpp"

namespace repld {

// PostgreSQL retries after wal_retrieve_retry_interval, and commits would wait as long.
// Precondition: a data node.
void add_reconnect_job(scheduler& jobs, const node_services& node);

}  // namespace repld
