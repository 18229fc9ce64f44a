// Restored data that becomes the first data of a new cluster. Nothing in it leads to the cluster
// that the backup was made of, or into its archive. Every function blocks on the disk.
#pragma once

#include <filesystem>
#include <string>

#include "core/result.hpp"
#include "operations/restore/staging_dir.hpp"
#include "operations/restore/swap_preparation.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld {

// Keeps the configuration that came with the backup, before the staging server gets its
// own. Errors: io.
[[nodiscard]] result<void> keep_configuration(const staging_dir& place);

// Settings for postgresql.auto.conf, which counts last. `archive_command`: the new cluster's;
// empty: it does not archive. `major`: the server's version. Pure.
[[nodiscard]] postgres::setting_changes first_data_settings(const std::string& archive_command,
                                                            int major);

// Plans the swap on a host that is in no cluster. Makes the data directory if it is missing.
// Errors: refused (the restored data cannot serve there), io.
[[nodiscard]] result<datadir_swap> plan_first(const std::filesystem::path& own,
                                              const std::filesystem::path& restored);

// Gives the restored data the configuration of this host's server; if there is none, it keeps that
// of the backup. Precondition: no server runs on it. May be called again. Errors: io, corrupt.
[[nodiscard]] result<void> make_first(const datadir_swap& x, const std::string& archive_command);

// "<data directory>.tablespaces", the place where the new cluster has its tablespaces.
[[nodiscard]] std::filesystem::path home_of_tablespaces(const std::filesystem::path& own);
// Moves them there from the place where they were restored. Preconditions: the restored data is in
// the data directory `own`, and no server runs there. May be called again. Errors: io.
[[nodiscard]] result<void> relocate_tablespaces(const std::filesystem::path& own,
                                                const staging_dir& place);

}  // namespace repld
