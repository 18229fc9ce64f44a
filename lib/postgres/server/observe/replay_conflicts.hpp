// Sessions on a standby that replay waits for (max_standby_streaming_delay), because of their locks
// or of rows that they still see. A promotion cannot end before they do.
#pragma once

#include <string>
#include <string_view>

#include "postgres/client/row_set.hpp"

namespace repld::postgres {

// A query without parameters that needs no catalogue. One row per session, the first one to end at
// the top: pid, role (its oid), application, address, seconds (since its transaction began).
[[nodiscard]] std::string_view replay_conflicts_sql() noexcept;

// "process 4711 (\"report\" from 10.0.0.9, running for 35 s)"
[[nodiscard]] std::string describe_conflict(const row_set& rows, std::size_t row);

}  // namespace repld::postgres
