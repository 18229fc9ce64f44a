// The one statement for a look at the server, and the reading of its answer.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"
#include "postgres/client/row_set.hpp"
#include "postgres/server/observe/position.hpp"
#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// Run this once on a new connection. The statement is prepared, since planning it costs more than
// running it.
[[nodiscard]] std::string session_sql();
// `started_at` and `system_identifier` are from an earlier answer, or empty and 0.
[[nodiscard]] std::string observe_sql(const std::string& started_at,
                                      std::uint64_t system_identifier);

struct server_answer {
    observation seen{};  // the caller sets core.state, position and reason
    standby_facts standby{};
    std::string config_file{};
};
// The rows of pg_stat_replication from a column with JSON. Missing fields keep their defaults.
// Error: protocol, naming the column.
[[nodiscard]] result<std::vector<sender_facts>> read_senders(const row_set& rows,
                                                             std::string_view column);
// Error: protocol, naming the column.
[[nodiscard]] result<server_answer> read_answer(const row_set& rows);

}  // namespace repld::postgres
