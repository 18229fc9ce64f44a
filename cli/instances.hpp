// A host may run one repld for each of several PostgreSQL clusters.
#pragma once

#include <filesystem>
#include <string>

namespace repld::cli {

// The configuration file that names this data directory. Searched are the files of the running
// daemons, `default_file`, and *.yaml and */repld.yaml beside it, in this order. `default_file` if
// none does. Blocks on the disk.
[[nodiscard]] std::string config_file_for(const std::filesystem::path& data_directory,
                                          const std::string& default_file);

// The data directory that a file names, even a file with mistakes; empty if it names none.
[[nodiscard]] std::filesystem::path data_directory_named_in(const std::string& config_file);

}  // namespace repld::cli
