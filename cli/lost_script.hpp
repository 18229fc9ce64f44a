// The SQL of `cluster lost --sql`, and the description of an incident. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "lost_plan.hpp"

namespace repld::cli {

// database.schema.table, as far as it is known, for a terminal.
[[nodiscard]] std::string display_name(const api::table_name& name);
// One sentence without a period, for a terminal.
[[nodiscard]] std::string omission_text(const api::lost_omission& omission);
// The lines that introduce an incident, for a terminal.
[[nodiscard]] std::vector<std::string> incident_lines(const api::lost_report& report);

[[nodiscard]] std::string script_header();
// Passes the script of one incident to `print`, piece by piece. Returns the number of conflicts.
// Precondition: each row names a table of the report.
std::size_t write_script(const api::lost_report& report, const std::vector<api::lost_row>& rows,
                         const present_data& present,
                         const std::function<void(const std::string&)>& print);

}  // namespace repld::cli
