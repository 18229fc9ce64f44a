// Checks whether the upstream of a standby still has the WAL that the standby needs next (fault
// D6).
#pragma once

#include <cstdint>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/client/connection.hpp"

namespace repld::postgres {

// True: `upstream` is more than a segment ahead of `from`, and no longer has that segment on any
// timeline. Its role needs pg_monitor. Errors: those of connection::query().
[[nodiscard]] task<result<bool>> lacks_wal(connection& upstream, lsn from,
                                           std::uint64_t segment_size, duration limit);

}  // namespace repld::postgres
