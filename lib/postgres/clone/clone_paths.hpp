// The paths inside a data directory that the server's configuration refers to. Blocks on the disk.
#pragma once

#include <filesystem>
#include <set>

namespace repld::postgres {

// All paths are relative to the data directory and need not exist. A path that leads through a
// symbolic link ends at that link.
struct configured_paths {
    // Targets of include directives (also of pg_hba.conf and pg_ident.conf), of settings such as
    // hba_file and ssl_key_file, and files named in commands such as archive_command.
    std::set<std::filesystem::path> configuration{};
    std::set<std::filesystem::path> logs{};  // log_directory
};

// Skips files that cannot be read: a broken configuration must not prevent a clone.
[[nodiscard]] configured_paths find_configured_paths(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
