// The remains of a promotion that was killed half-way: the history file of a timeline that has no
// record. Recovery would aim at that timeline, and no upstream will ever have it. PostgreSQL
// creates the first segment, then the history file, then the first record (StartupXLOG in xlog.c).
#pragma once

#include <filesystem>

#include "core/result.hpp"
#include "postgres/format/controldata.hpp"

namespace repld::postgres {

// Removes such history files. Their WAL belongs to the parent timeline, and stays. A history file
// that a standby has received without any WAL of its timeline may be removed too; the standby
// fetches it again. Blocks on the disk. Precondition: no postmaster runs. Errors: corrupt
// (pg_control), io.
[[nodiscard]] result<void> drop_unborn_timelines(const std::filesystem::path& data_directory);

// Recovery looks for later timelines from this one on. Errors: corrupt (pg_control), io.
[[nodiscard]] result<timeline_id> newest_with_wal(const std::filesystem::path& data_directory);

// The newest history file does not lead to where this server has been: somebody promoted another
// server onto that timeline, and recovery has got its file from the archive. PostgreSQL then aims
// at it and refuses to start. Errors: corrupt, io.
[[nodiscard]] result<bool> has_left_newest_timeline(const std::filesystem::path& data_directory,
                                                    const control_data& control);
// Removes the newest history files as long as that is so. The precondition and errors are those of
// drop_unborn_timelines().
[[nodiscard]] result<void> drop_left_timelines(const std::filesystem::path& data_directory,
                                               const control_data& control);

}  // namespace repld::postgres
