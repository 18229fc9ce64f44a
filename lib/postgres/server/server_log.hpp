// PostgreSQL's log file. Every function blocks on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// The file that pg_ctl gives the server for its output.
[[nodiscard]] std::filesystem::path log_file_of(const server_settings& settings);

// If `log` is not the usual file beside the data directory, appends a pointer to that one, so that
// nobody takes its old lines for the latest.
void point_to_log(const server_settings& settings, const std::filesystem::path& log);

struct log_position {
    std::filesystem::path file{};
    std::uintmax_t offset = 0;
};
// In the logging collector's file, or else in log_file_of().
[[nodiscard]] log_position log_end(const server_settings& settings);
// The last lines before log_end().
[[nodiscard]] std::string log_tail(const server_settings& settings);
// The latest recent message that has one of these beginnings, without secrets. Empty: there is
// none, or the server logs elsewhere or in another language. For display only.
[[nodiscard]] std::string last_log_message(const server_settings& settings,
                                           const std::vector<std::string_view>& beginnings,
                                           const log_position& since = {});

}  // namespace repld::postgres
