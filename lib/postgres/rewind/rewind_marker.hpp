// The marker of a rewind that has begun, and the folders for files that it sets aside.
#pragma once

#include <filesystem>
#include <string>

#include "core/result.hpp"

namespace repld::postgres {

[[nodiscard]] std::filesystem::path rewind_marker(const std::filesystem::path& state_directory);
// The local configuration while it is not in the data directory.
[[nodiscard]] std::filesystem::path rewind_config(const std::filesystem::path& state_directory);
[[nodiscard]] result<void> write_rewind_marker(const std::filesystem::path& state_directory,
                                               const std::string& text);

// Server logs below the data directory, which pg_rewind would replace with the source's. They are
// moved beside it, and later back in place of the source's. Both functions may be called again
// after a crash. Errors: io.
void set_logs_aside(const std::filesystem::path& data_directory);
[[nodiscard]] result<void> bring_logs_back(const std::filesystem::path& data_directory);

// Configuration, certificates and logs that are links. pg_rewind refuses a link if its source has a
// file or a folder of that name, and at a running source it always sees those. They are put back in
// place of the source's, also before a start, in case a daemon ended in between. Errors: io.
[[nodiscard]] result<void> set_links_aside(const std::filesystem::path& data_directory);
[[nodiscard]] result<void> bring_links_back(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
