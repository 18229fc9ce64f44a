// Tablespaces of restored data: each grows on the disk of the present one, in its location, so that
// both can change places. Every function blocks on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "operations/restore/restore_note.hpp"
#include "operations/restore/side_place.hpp"

namespace repld {

// The places for the restored tablespaces of the server in `own`. `names`: by OID. A tablespace is
// left out if its name is missing or cannot be that of a folder. Errors: io.
[[nodiscard]] result<std::vector<linked_folder>> place_tablespaces(
    const std::filesystem::path& own, const std::map<std::string, std::string>& names);
// Bytes on all their disks and on that of `folder`, each counted once. Errors: io.
[[nodiscard]] result<std::uint64_t> free_for_restore(const std::filesystem::path& folder,
                                                     const std::vector<linked_folder>& linked);

// The folders of a restore, with those of tablespaces. A backup tool gets side_place::tablespaces()
// and puts each tablespace there under its name, which is a link to the right disk. After an error
// nothing is left. Errors: refused (something is there already), io.
[[nodiscard]] result<void> make_all_folders(const side_place& place,
                                            const std::vector<linked_folder>& linked);

// PostgreSQL replays CREATE TABLESPACE at the location that it had: a server restored beside the
// one in `own` would write into that one's files. Errors: refused, io.
[[nodiscard]] result<void> check_later_tablespaces(const std::filesystem::path& own,
                                                   const std::filesystem::path& restored);

// Pairs each restored tablespace with the present one that it replaces. Present ones that the
// backup lacks stay. Errors: refused (a restored one has no place among the present ones), io.
[[nodiscard]] result<std::vector<linked_folder>> pair_tablespaces(
    const std::filesystem::path& restored, std::vector<linked_folder> linked);

}  // namespace repld
