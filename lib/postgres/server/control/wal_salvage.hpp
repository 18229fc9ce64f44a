// Reads and writes pg_wal for a salvage (R35). The daemon of a dead primary hands out WAL that was
// not sent. The candidate's daemon writes it to the place where its walreceiver would have written
// it. Every function blocks on the disk. Precondition: valid_segment_size(segment_size).
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/types.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {

// The largest answer. Its transmission delays all messages behind it.
inline constexpr std::uint64_t wal_chunk_max = 512 * 1024;

// The end of the last valid record, searched from a position that was once written. Errors: refused
// (there is no record).
[[nodiscard]] result<wal_position> find_end_of_wal(const std::filesystem::path& data_directory,
                                                   const wal_position& from,
                                                   std::uint64_t segment_size);

// The same for a server that cannot be asked. Begins at a record that was written, and follows the
// timelines that recovery would follow up to `newest`, by its history file. Errors: refused (there
// is no such record, or `from` is on none of them), io, those of timeline_history().
[[nodiscard]] result<wal_position> find_end_of_history(const std::filesystem::path& data_directory,
                                                       const wal_position& from, timeline_id newest,
                                                       std::uint64_t segment_size);

// The same along a history that is not in pg_wal yet.
[[nodiscard]] result<wal_position> find_end_along(const std::filesystem::path& data_directory,
                                                  const wal_position& from,
                                                  const std::vector<timeline_switch>& history,
                                                  timeline_id newest, std::uint64_t segment_size);

// R15: the end of the shutdown checkpoint of a stopped server. Every start changes the state in the
// control file first. Errors: refused (it was not last shut down cleanly as a primary), corrupt,
// io.
[[nodiscard]] result<wal_position> find_shutdown_end(const std::filesystem::path& data_directory);

// R35: the end of a former primary's WAL, by its files alone. `written`: a position that it is
// known to have reached, which shortens the search. Errors: refused (it was never promoted to
// `timeline`), corrupt, and those of find_end_of_history().
[[nodiscard]] result<wal_position> find_left_wal(const std::filesystem::path& data_directory,
                                                 timeline_id timeline, const wal_position& written);

// R15: the same for any stopped server, on whichever timeline. Errors: corrupt, and those of
// find_end_of_history().
[[nodiscard]] result<wal_position> find_stored_wal(const std::filesystem::path& data_directory,
                                                   const wal_position& written);

// Every segment has its full size from the beginning. 0: there is none.
[[nodiscard]] std::uint64_t stored_segment_size(const std::filesystem::path& data_directory);

// Removes the segments of timelines after `own` that have no history file. After a promotion they
// would be archived, although they are incomplete. Errors: io.
[[nodiscard]] result<void> drop_unknown_timelines(const std::filesystem::path& data_directory,
                                                  timeline_id own, std::uint64_t segment_size);

// Where to continue copying WAL that ends at `at`, on the way to timeline `last` with that history.
// Recovery reads the segment with a fork from the child, so all of that segment is needed.
[[nodiscard]] wal_position next_to_read(wal_position at,
                                        const std::vector<timeline_switch>& history,
                                        timeline_id last, std::uint64_t segment_size);

// The bytes from `from` up to `end`, at most one chunk and never from the next segment. Errors:
// refused (the segment is gone), io.
[[nodiscard]] result<std::string> read_wal(const std::filesystem::path& data_directory,
                                           const wal_position& from, lsn end,
                                           std::uint64_t segment_size);

// Durable when it returns. Creates the segment if there is none. Preconditions: the bytes are in
// one segment; no walreceiver runs. Errors: io.
[[nodiscard]] result<void> write_wal(const std::filesystem::path& data_directory,
                                     const wal_position& at, const std::string& bytes,
                                     std::uint64_t segment_size);

}  // namespace repld::postgres
