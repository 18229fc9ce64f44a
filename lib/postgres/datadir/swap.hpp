// Replaces a data directory with a staged one, together with its pg_wal and tablespaces. Clone,
// restore and major upgrade all use it.
//
// The plan is plain data, which the caller journals before the first call. The progress is read
// from the disk, so after a crash anywhere both install() and roll_back() complete their work.
//
// Invariants, at every crash point:
// - The live path holds all of the old data, all of the new data, or no control file.
// - No link of one data directory leads to the files of the other.
// - Nothing is deleted before finish_swap().
//
// Every function blocks on the disk. Precondition: no server runs on either directory.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

// A directory that the data directory links to: pg_wal on its own disk, or a tablespace. The new
// files are staged on the same disk.
struct linked_dir {
    std::filesystem::path name{};    // "pg_wal", "pg_tblspc/16384"
    std::filesystem::path link{};    // the text of the link, as its owner wrote it
    std::filesystem::path target{};  // the directory that it resolves to
    std::filesystem::path old{};     // for the old files; inside `target` if that cannot be renamed
    std::filesystem::path staged{};  // the new files
    // Other servers may share the location of a tablespace, so only these subdirectories
    // ("PG_15_202209061") leave and enter it. With neither, the tablespace is left alone.
    std::vector<std::filesystem::path> old_parts{};
    std::vector<std::filesystem::path> new_parts{};
    std::string label{};  // the name of a tablespace; not used by the swap

    [[nodiscard]] bool is_wal() const { return name == "pg_wal"; }
    bool operator==(const linked_dir&) const = default;
};

struct datadir_swap {
    std::filesystem::path live{};  // the data directory, not a symbolic link
    // For the old data. If it is inside `live` (a mount point), the entries move one by one.
    std::filesystem::path old{};
    std::filesystem::path staged{};  // the new data
    std::vector<linked_dir> linked{};
    // Where the new data goes, if not to `live`. Its parent exists; it is missing or empty.
    std::filesystem::path destination{};
    bool operator==(const datadir_swap&) const = default;
};

// The pg_wal of this data directory with a free name in `old`, if it is a link; the caller chooses
// `staged`. Errors: refused (it cannot be swapped; the message says why), io (a dangling link).
[[nodiscard]] result<std::optional<linked_dir>> plan_linked_wal(
    const std::filesystem::path& data_directory);

// Some or all of the old data is in `old`.
[[nodiscard]] bool swap_has_begun(const datadir_swap& swap);
// The new data is not completely installed, so no server can run on it at its destination.
[[nodiscard]] bool is_staged(const datadir_swap& swap);

// The first step of install(), for callers with work between the two: moves the old data directory
// aside and leaves pg_wal and tablespaces where they are. Errors: io.
[[nodiscard]] result<void> set_old_aside(const datadir_swap& swap);

// Moves the old data aside and the new data in. The new control file arrives last.
// Errors: io, also if there is no new data; then nothing has moved.
[[nodiscard]] result<void> install(const datadir_swap& swap);

// Reverses any part of install(), or all of it: the old data is live, the new data staged. Undoing
// set_old_aside() needs neither free space nor the staged data. Precondition: no other swap of this
// directory has begun since the plan was made. Errors: io, also if a disk is not mounted or
// finish_swap() has removed what the way back needs; then nothing has moved.
[[nodiscard]] result<void> roll_back(const datadir_swap& swap);

// Removes the staging directories that install() has emptied. They record its progress, so
// roll_back() is impossible afterwards. Errors: io, also if the new data is still staged.
[[nodiscard]] result<void> finish_swap(const datadir_swap& swap);

}  // namespace repld::postgres
