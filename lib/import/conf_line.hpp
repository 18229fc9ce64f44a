// One line in the syntax of postgresql.conf, which repmgr.conf shares since repmgr 5.0
// (PostgreSQL's documentation, "Parameter Interaction via the Configuration File"). Pure.
#pragma once

#include <string>
#include <string_view>

namespace repld::import {

struct conf_line {
    std::string key{};      // case-sensitive; empty on a line without a setting
    std::string value{};    // without quotes and escapes
    std::string problem{};  // the found and the expected text; empty when the line is right
};

// `line` without its line feed.
[[nodiscard]] conf_line parse_conf_line(std::string_view line);

}  // namespace repld::import
