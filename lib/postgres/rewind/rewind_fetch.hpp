// Fetches WAL that pg_rewind needs and this host has recycled, from the source or the archive.
// pg_rewind reads the local pg_wal from the last common checkpoint to its end, and a checkpoint of
// the divergent server may have removed some of that.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/rewind/rewind_wal.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {

// Pure. The segment that is missing in the local pg_wal by pg_rewind's output.
[[nodiscard]] std::optional<wal_segment> missing_segment(std::string_view words,
                                                         const wal_fork& where);
// Pure. The source has the same segment, since it lies before the fork.
[[nodiscard]] bool is_common(const wal_segment& segment, const wal_fork& where);

// Copies a segment from the source's pg_wal to `fetched_wal` in the data directory, with the
// function that pg_rewind uses to read files. False: the source no longer has it.
inline constexpr const char* fetched_wal = "pg_wal/repld.fetched";
[[nodiscard]] task<result<bool>> fetch_from_source(local_server& server, std::string conninfo_text,
                                                   std::string name, std::uint64_t size,
                                                   boot_time deadline);

// Copies one segment from the source's pg_wal, or else from the archive, and protects it from
// pg_rewind as keep_common_wal() does. Errors: refused (neither has it),
// postgres, unreachable, timed_out, io.
[[nodiscard]] task<result<void>> fetch_segment(local_server& server, std::string conninfo_text,
                                               wal_segment segment, wal_fork where,
                                               boot_time deadline);

// WAL that a rewound server still needs before it can start. Its source went on writing while
// pg_rewind copied, so the data files have changes from that time. They are consistent only with
// the WAL of that time.

// The end of the WAL that this server needs before it accepts connections, if pg_wal does not have
// all of it. Nothing: pg_wal has it, or the server has been consistent since. The archive is not
// searched: a start that failed or waits has already asked it. Errors: those of
// read_control_data(), io, timed_out.
[[nodiscard]] task<result<std::optional<wal_position>>> missing_after_rewind(local_server& server,
                                                                             duration limit);

}  // namespace repld::postgres
