// Events about the server.
#pragma once

#include "core/action.hpp"
#include "postgres/server/server_types.hpp"

namespace repld {

// A client cancelled the wait for a synchronous standby. PostgreSQL reported success, and promise
// P2 does not cover that commit.
[[nodiscard]] note cancelled(const postgres::sync_wait& wait);

// A standby that a person made with pg_basebackup had its source's name and slot.
[[nodiscard]] note was_copied(const postgres::observation& seen);

}  // namespace repld
