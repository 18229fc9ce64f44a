// Removes a limit such as max_connections that repld raised for a start, as soon as the server can
// do without it. The configured value then also applies to a restart that repld does not perform.
#pragma once

#include "node/health.hpp"
#include "node/host.hpp"
#include "node/scheduler.hpp"
#include "node/server.hpp"

namespace repld {

void add_limit_overrides_job(scheduler& jobs, server_service& server, health_monitor& health);

}  // namespace repld
