// Errors in PostgreSQL's configuration files. One unknown parameter or syntax error makes the
// server ignore every reload (ProcessConfigFileInternal), and a failover depends on reloads. So
// when repld needs one, it comments such lines out.
#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

namespace repld::postgres {

inline constexpr std::string_view disabled_mark = "#disabled by repld# ";

inline constexpr std::size_t config_file_bytes_max = std::size_t{4} * 1024 * 1024;

struct config_error {
    std::string file{};  // empty: postgresql.conf itself cannot be read
    std::size_t line = 0;
    std::string name{};  // of the parameter; empty for a syntax error or an include
    std::string reason{};
    bool blocks_reload = false;  // otherwise only this value is ignored; both prevent a start
};

// A scalar subquery that yields the errors as JSON. It reads no table.
[[nodiscard]] std::string config_errors_sql();
[[nodiscard]] std::vector<config_error> read_config_errors(const nlohmann::json& rows);
// 'FILE:LINE: NAME: REASON; ...', of the first few.
[[nodiscard]] std::string describe(const std::vector<config_error>& errors);

// `text` with the line of `wrong` commented out. Nothing: that line is not there or is another one
// by now. Pure.
[[nodiscard]] std::optional<std::string> disable_line(std::string text, const config_error& wrong);
// Blocks on the disk. Skips files that cannot be read.
[[nodiscard]] std::vector<config_error> find_disabled_lines(const std::set<std::string>& files);

}  // namespace repld::postgres
