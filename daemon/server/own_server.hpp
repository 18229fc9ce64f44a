// The settings of this host's PostgreSQL from repld.yaml, in the types of lib/postgres.
#pragma once

#include "config/host_config.hpp"
#include "logging/log.hpp"
#include "postgres/server/server_types.hpp"

namespace repld {

// Precondition: there is a section "postgres". `log` must outlive the server.
[[nodiscard]] postgres::server_settings server_settings_of(const config::host_config& c,
                                                           logging::logger& log);

}  // namespace repld
