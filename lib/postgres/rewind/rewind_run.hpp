// The two programs that a rewind runs, and the meaning of their output. Also counts WAL.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/client/program_conninfo.hpp"

namespace repld::postgres {

// A rehearsal reads everything and ends before pg_rewind would begin to write.
enum class rewind_run { rehearsal, in_earnest };

struct rewind_outcome {
    bool needed = true;  // false: "no rewind required"
    bool succeeded = false;
    bool connected = false;  // it has logged in to the source
    bool touched = true;     // the data directory may have been changed
    // The last common checkpoint. pg_rewind reads the local WAL from its record on. 0: not printed.
    wal_position checkpoint{};
    std::string words{};  // why it failed
    // Only after a rehearsal: a folder that a clone has set aside and that pg_rewind would delete.
    std::string deletes{};
    error_kind cause = error_kind::other;
};
// `limit`: the longest time without progress.
[[nodiscard]] task<result<rewind_outcome>> run_pg_rewind(std::filesystem::path bin_directory,
                                                         std::filesystem::path data_directory,
                                                         program_conninfo source, rewind_run how,
                                                         duration limit);
// "rewinding from last common checkpoint at 0/3000028 on timeline 1"
[[nodiscard]] std::optional<wal_position> common_checkpoint(std::string_view line);
// "pg_rewind: pg_wal/repld-old-1/0001 (REMOVE)": "pg_wal/repld-old-1"; otherwise empty.
[[nodiscard]] std::string old_copy_removed(std::string_view line);

// The position where recovery from a checkpoint begins, from its record. Errors: io, corrupt,
// timed_out.
[[nodiscard]] task<result<lsn>> redo_of(std::filesystem::path bin_directory,
                                        std::filesystem::path wal_directory,
                                        wal_position checkpoint, std::uint64_t segment_size,
                                        duration limit);

struct wal_count {
    std::uint64_t commits = 0;
    lsn end{};             // of the last valid record; invalid: there was none
    bool missing = false;  // the segment in which it would begin is not there
};
// Counts the WAL of one timeline from a position on. Errors: timed_out.
[[nodiscard]] task<result<wal_count>> count_wal(std::filesystem::path wal_directory,
                                                wal_position from, std::uint64_t segment_size,
                                                duration limit);

}  // namespace repld::postgres
