// The files in pg_wal/archive_status: which WAL files PostgreSQL's archiver has archived, and which
// still wait for it. Every function blocks on the disk.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/types.hpp"
#include "postgres/archive/archive_order.hpp"

namespace repld::postgres {

[[nodiscard]] archive_state archive_state_of(const std::filesystem::path& data_directory,
                                             const std::string& name);
// Errors: io.
[[nodiscard]] result<void> set_archive_state(const std::filesystem::path& data_directory,
                                             const std::string& name, archive_state wanted);

// The files that wait for the archiver, in the order in which it takes them. Errors: io.
[[nodiscard]] result<std::vector<std::string>> waiting_for_archiver(
    const std::filesystem::path& data_directory);
// Tools that look ahead archive every file with a .ready file, whichever one they are called for.
// The status file of a withheld file has another suffix, and archive_state_of() calls it open.
// Errors: io.
[[nodiscard]] result<std::vector<std::string>> withheld_from_archiver(
    const std::filesystem::path& data_directory);
// Of the files that wait or are withheld, withholds exactly `names`, and the others wait. Not
// durable, since every start as a standby withholds them all.
[[nodiscard]] result<void> withhold_only(const std::filesystem::path& data_directory,
                                         const std::set<std::string>& names);
// Before a start as a standby: a failover may have discarded any of the files that wait, and with
// archive_mode = always the archiver starts before the daemon can know.
[[nodiscard]] result<void> withhold_backlog(const std::filesystem::path& data_directory);
// pgBackRest's asynchronous process outlives the server, and works through the list of .ready files
// that it has read at its start. It stores a file only as a whole, and the next push restarts it.
void end_background_push(const std::filesystem::path& data_directory);

// Without this it sleeps for up to a minute after a failure.
void wake_archiver(pid_t postmaster);
// The history files in pg_wal of the timelines up to `last`, the newest first.
[[nodiscard]] std::vector<archived_file> history_to_archive(
    const std::filesystem::path& data_directory, timeline_id last);
// For a server that was promoted to `own`: the history files up to the result are archived.
[[nodiscard]] timeline_id history_archived_up_to(const std::filesystem::path& data_directory,
                                                 timeline_id own);

// Call this before a promotion to `next`, on a standby that archives nothing (archive_mode = on).
// Whole segments that the archiver was never told of came with a base backup or a rewind. They
// count as done, as streamed segments do: the server that wrote them archives them. History files
// are different. Those up to `known` are in the archive. The primary of a later timeline may have
// died before it archived its history file, so the new primary does it. Errors: io.
struct promotion_archive {
    wal_position end{};  // of the WAL that this server has
    std::uint64_t segment_size = 0;
    timeline_id known = 0;
    timeline_id next = 0;
};
[[nodiscard]] result<void> prepare_archive(const std::filesystem::path& data_directory,
                                           const promotion_archive& about);

// pg_rewind replaces archive_status with the source's. `list` (a file) remembers which WAL of its
// own this server has not archived yet. Errors: io.
[[nodiscard]] result<void> remember_unarchived(const std::filesystem::path& data_directory,
                                               const std::filesystem::path& list);
[[nodiscard]] result<void> recall_unarchived(const std::filesystem::path& data_directory,
                                             const std::filesystem::path& list);

}  // namespace repld::postgres
