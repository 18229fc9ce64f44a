// PostgreSQL's log file. Every function blocks on the disk.
#pragma once

#include <filesystem>
#include <string>

#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// The file that pg_ctl gives the server for its output.
[[nodiscard]] std::filesystem::path log_file_of(const server_settings& settings);

// If `log` is not the usual file beside the data directory, appends a pointer to that one, so that
// nobody takes its old lines for the latest.
void point_to_log(const server_settings& settings, const std::filesystem::path& log);

// The last lines of the logging collector's file, or else of log_file_of().
[[nodiscard]] std::string log_tail(const server_settings& settings);

}  // namespace repld::postgres
