// Gives a new standby the primary's configuration where it is outside the data directory, so that
// the clone does not bring it.
#pragma once

#include <string>
#include <vector>

#include "features/parameters/config_files.hpp"

namespace repld {

struct config_copy {
    file_texts settings{};
    file_texts auth{};
    std::filesystem::perms settings_mode = private_file_mode;
    std::vector<std::string> notices{};
};

// The replacements for the files that are as the package installed them. Creates the directories
// that they include. Blocks on the disk. Errors: protocol, io.
[[nodiscard]] result<config_copy> prepare_config_copy(const api::config_files& sent,
                                                      const std::filesystem::path& data_directory,
                                                      const std::string& remote_role);

// What to do about a copy that has no postgresql.conf; empty if it has one. Blocks on the disk.
[[nodiscard]] result<std::string> missing_config_hint(const std::string& primary_directory,
                                                      const std::filesystem::path& data_directory);

// Errors: those of replace_files().
[[nodiscard]] result<replaced_files> install_config_copy(const config_copy& copy);

}  // namespace repld
