// The folder beside the cluster's data that has all files of a restored server. Every function
// blocks on the disk.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "operations/restore/restore_note.hpp"
#include "postgres/datadir/clone_tablespaces.hpp"

namespace repld {

struct side_place {
    std::filesystem::path root{};
    [[nodiscard]] std::filesystem::path data() const { return root / "data"; }
    [[nodiscard]] std::filesystem::path tablespaces() const { return root / "tablespaces"; }
    [[nodiscard]] std::filesystem::path log() const { return root / "server.log"; }
    [[nodiscard]] std::filesystem::path access() const { return root / "pg_hba.conf"; }
};

// The place for the restored successor of a folder: beside it, or inside it if the folder cannot be
// renamed.
[[nodiscard]] std::filesystem::path place_beside(const std::filesystem::path& folder);

// Makes the folders, marked as repld's own. Errors: refused (it is there already), io.
[[nodiscard]] result<void> make_folders(const side_place& place);
// Errors: refused (there is something in it that repld has not made).
[[nodiscard]] result<void> may_remove(const std::filesystem::path& root);
// The folders to remove, in this order. The mark goes last, so that a removal can be continued.
[[nodiscard]] std::vector<std::string> folders_of(const side_place& place,
                                                  const std::vector<linked_folder>& linked);
// Removes most of the restored data when they are given up. The files that show their place stay,
// so this may come before the note is written: after a crash in between, the removal goes on.
// Precondition: no server runs on them. Errors: io.
[[nodiscard]] result<void> make_room(const side_place& place);
// The same, also for their folders on other disks. Precondition: the cluster's server has all of
// its own data.
[[nodiscard]] result<void> make_room(const side_place& place,
                                     const std::vector<linked_folder>& linked);
// Sends SIGTERM to the programs that this process runs there, with their groups. Errors: io.
[[nodiscard]] result<void> end_programs_in(const std::filesystem::path& root);

using postgres::has_tablespaces;

// A file in restored data. The links in pg_tblspc count, and it must be removed before a start.
inline constexpr const char* tablespace_map = "tablespace_map";

// The restored server would write nowhere else: a backup may have links to the tablespaces and the
// pg_wal of the server that it was made of, or tell PostgreSQL to make them. Errors: refused, io.
[[nodiscard]] result<void> check_links(const side_place& place,
                                       const std::vector<linked_folder>& linked);

}  // namespace repld
