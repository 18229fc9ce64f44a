// WAL that a rewound server still needs before it can start. Its source went on writing while
// pg_rewind copied, so the data files have changes from that time. They are consistent only with
// the WAL of that time.
#pragma once

#include <optional>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {

// The end of the WAL that this server needs before it accepts connections, if pg_wal does not have
// all of it. Nothing: pg_wal has it, or the server has been consistent since. The archive is not
// searched: a start that failed or waits has already asked it. Errors: those of
// read_control_data(), io, timed_out.
[[nodiscard]] task<result<std::optional<wal_position>>> missing_after_rewind(local_server& server,
                                                                             duration limit);

}  // namespace repld::postgres
