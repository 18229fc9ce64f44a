// Folders in a data directory that are not part of its server. pg_rewind reads the whole directory
// on both sides and deletes everything that only the target has. pg_basebackup copies everything.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

// The prefix of data that a clone has replaced and set aside.
inline constexpr std::string_view old_prefix = "repld-old-";
// The prefix of data that a restore brings where they cannot grow beside the folder.
inline constexpr std::string_view restore_prefix = "repld-restore";
// pg_rewind skips every path that contains this text (decide_file_action() in filemap.c, from the
// minor releases of May 2024 on). It neither deletes nor copies such a folder.
inline constexpr std::string_view spared_ending = ".DS_Store";

// "<folder>/repld-old-<n>.DS_Store", the first free name.
[[nodiscard]] std::filesystem::path free_name_inside(const std::filesystem::path& folder);

// Paths below the data directory, also in pg_wal and in tablespaces.
struct foreign_folders {
    std::vector<std::string> closed{};   // the owner of the data directory may not read them
    std::vector<std::string> exposed{};  // set aside by a clone, and pg_rewind would delete them
};
// Blocks on the disk. Errors: io.
[[nodiscard]] result<foreign_folders> find_foreign_folders(
    const std::filesystem::path& data_directory);

}  // namespace repld::postgres
