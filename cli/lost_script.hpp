// The script of `cluster lost --sql`: which rows conflict with the present data, the order of the
// others, and the SQL. Pure: a function supplies the present data.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "api/lost.hpp"

namespace repld::cli {

using row_values = std::vector<std::optional<api::db_text>>;

// Splits a record literal such as (1,"a b",) into `count` values.
[[nodiscard]] row_values parse_record(const api::db_text& literal, std::size_t count);

// database.schema.table, as far as it is known, for a terminal.
[[nodiscard]] std::string display_name(const api::table_name& name);
// One sentence without a period, for a terminal.
[[nodiscard]] std::string omission_text(const api::lost_omission& omission);
// The lines that introduce an incident, for a terminal.
[[nodiscard]] std::vector<std::string> incident_lines(const api::lost_report& report);

using present_data =
    std::function<result<api::present_rows_response>(const api::present_rows_request&)>;

[[nodiscard]] std::string script_header();
// Passes the script of one incident to `print`, piece by piece. Returns the number of conflicts.
// Precondition: each row names a table of the report.
std::size_t write_script(const api::lost_report& report, const std::vector<api::lost_row>& rows,
                         const present_data& present,
                         const std::function<void(const std::string&)>& print);

}  // namespace repld::cli
