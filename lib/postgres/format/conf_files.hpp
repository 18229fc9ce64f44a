// A server's configuration on disk: postgresql.conf, wherever it is, with everything that it
// includes. Blocks on the disk.
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

// A configuration file together with everything that it includes.
struct conf_contents {
    std::map<std::string, std::string> values{};  // the last value of each setting
    // The file itself and the targets of its include directives, whether they exist or not.
    std::vector<std::filesystem::path> paths{};
    std::optional<error> failure{};  // the first one; the remaining files are still read
};
[[nodiscard]] conf_contents scan_conf(const std::filesystem::path& file);

// The files that an include_dir directive reads, in the server's order.
[[nodiscard]] std::vector<std::filesystem::path> included_files(
    const std::filesystem::path& directory);

// The last value that the file and its includes give to each of these names. A name that is set
// nowhere is left out. Errors: io, corrupt (files include each other, or are too large together).
[[nodiscard]] result<std::map<std::string, std::string>> read_conf(
    const std::filesystem::path& file, const std::vector<std::string>& names);

// Files that may be the server's postgresql.conf: the one in the data directory, the one named at
// the last start, and those of Debian's below `root`/etc/postgresql that name this directory. Only
// existing files.
[[nodiscard]] std::vector<std::filesystem::path> conf_candidates(
    const std::filesystem::path& data_directory, const std::filesystem::path& root = "/");

// The one that the last start has named, or else the first of these. Empty: there is none.
[[nodiscard]] std::filesystem::path last_config_file(const std::filesystem::path& data_directory);

// The first of these that lies outside the data directory.
[[nodiscard]] std::optional<std::filesystem::path> conf_outside(
    const std::filesystem::path& data_directory, const std::filesystem::path& root = "/");

// The parameters that Patroni put on the command line of the last start; none if it was not
// Patroni's. It writes them to postgresql.conf as well, so start_arguments() leaves them out.
[[nodiscard]] std::map<std::string, std::string> patroni_arguments(
    const std::filesystem::path& data_directory);

// Arguments for a start, quoted for a shell: those of the last start. If they are not known (a
// copy, or a directory that pg_rewind or pg_upgrade used), the configuration file outside the data
// directory, if there is one.
[[nodiscard]] std::string start_arguments(const std::filesystem::path& data_directory,
                                          const std::filesystem::path& root = "/");

// Removes the leftovers of a restore before a server starts as a standby. A recovery target ends
// recovery there. With recovery_target_action = promote PostgreSQL becomes a primary at every
// start, even with standby.signal (measured). With recovery_target_timeline = current it never
// follows a new primary. Every such setting in postgresql.auto.conf or one of the candidates is
// overridden in postgresql.auto.conf, which counts last. recovery.signal is removed. Errors: io,
// corrupt, refused (see write_auto_settings).
[[nodiscard]] result<void> forget_recovery_target(const std::filesystem::path& data_directory,
                                                  const std::filesystem::path& root = "/");

}  // namespace repld::postgres
