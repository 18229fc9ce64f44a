// Resolves the host names of a connection string off the event loop. libpq would call the resolver
// itself, and block.
#pragma once

#include <chrono>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::postgres {

// The same connection string with `hostaddr` beside `host`, one entry per address (at most 8 for
// one name). `host` stays for certificates and password files. Unchanged if there is nothing to
// resolve. Errors: unreachable (no name has an address), timed_out, configuration (number of
// ports).
[[nodiscard]] task<result<conninfo>> resolve_hosts(conninfo target,
                                                   std::chrono::steady_clock::time_point deadline);

}  // namespace repld::postgres
