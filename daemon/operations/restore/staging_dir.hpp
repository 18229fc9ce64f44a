// The directories that a backup is restored into. The data directory is staged beside the
// cluster's, and each tablespace inside the location of the present one, so that a rename can swap
// them. Every function blocks on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "operations/restore/journal.hpp"
#include "postgres/datadir/layout.hpp"

namespace repld {

struct staging_dir {
    std::filesystem::path root{};
    [[nodiscard]] std::filesystem::path data() const { return root / "data"; }
    [[nodiscard]] std::filesystem::path tablespaces() const { return root / "tablespaces"; }
    [[nodiscard]] std::filesystem::path log() const { return root / "server.log"; }
    [[nodiscard]] std::filesystem::path access() const { return root / "pg_hba.conf"; }
};

// The links in pg_tblspc. An in-place tablespace moves with the data directory. Errors: io.
[[nodiscard]] result<std::vector<std::filesystem::path>> tablespace_links(
    const std::filesystem::path& data);

// Where to stage the replacement of a directory: beside it, or inside if it cannot be renamed.
[[nodiscard]] std::filesystem::path staging_path_for(const std::filesystem::path& directory);
// Where to stage the tablespaces of the server in `own`. `names`: by OID. A tablespace is left out
// if its name is missing or is not a valid directory name. Errors: io.
[[nodiscard]] result<std::vector<linked_dir>> place_tablespaces(
    const std::filesystem::path& own, const std::map<std::string, std::string>& names);
// Free bytes on the disks of `directory` and of the tablespaces, each counted once. Errors: io.
[[nodiscard]] result<std::uint64_t> free_for_restore(const std::filesystem::path& directory,
                                                     const std::vector<linked_dir>& linked);

// Creates the directories and marks them as repld's. The backup tool puts each tablespace into
// staging_dir::tablespaces() under its name, which is a link to the right disk. Errors: refused
// (one exists already), io.
[[nodiscard]] result<void> create_staging_dirs(const staging_dir& place,
                                               const std::vector<linked_dir>& linked);

// Checks that the restored server would write nowhere else. A backup may link to the tablespaces
// and pg_wal of its origin, or make PostgreSQL create such links. Errors: refused, io.
[[nodiscard]] result<void> check_links(const staging_dir& place,
                                       const std::vector<linked_dir>& linked);
// PostgreSQL replays CREATE TABLESPACE at the original location, so a server restored beside the
// one in `own` would write into that server's files. Errors: refused, io.
[[nodiscard]] result<void> check_later_tablespaces(const std::filesystem::path& own,
                                                   const std::filesystem::path& restored);
// Pairs each restored tablespace with the present one that it replaces. Present ones that the
// backup lacks are left alone. Errors: refused (a restored one has no counterpart), io.
[[nodiscard]] result<std::vector<linked_dir>> pair_tablespaces(
    const std::filesystem::path& restored, std::vector<linked_dir> linked);

// Errors: refused (repld did not create it).
[[nodiscard]] result<void> check_removable(const std::filesystem::path& root);
// In the order of removal. The marker goes last, so that an interrupted removal can continue.
[[nodiscard]] std::vector<std::string> staged_directories(const staging_dir& place,
                                                          const std::vector<linked_dir>& linked);
// Removes most of the restored data. What shows the progress of a swap stays, so this may precede
// the journal write that it makes room for. Preconditions: no server runs on the data; `linked` is
// empty unless the cluster's server has all of its own data. Errors: io.
[[nodiscard]] result<void> free_staged_space(const staging_dir& place,
                                             const std::vector<linked_dir>& linked = {});
// Sends SIGTERM to the process groups of this process's children that work there. Errors: io.
[[nodiscard]] result<void> terminate_children_in(const std::filesystem::path& root);

}  // namespace repld
