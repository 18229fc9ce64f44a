// The description of an incident and of its values, for people. Pure.
#pragma once

#include <string>
#include <vector>

#include "api/lost.hpp"

namespace repld::lost_rows {

// database.schema.table, as far as it is known, for a terminal.
[[nodiscard]] std::string display_name(const api::table_name& name);
// One sentence without a period, for a terminal.
[[nodiscard]] std::string omission_text(const api::lost_omission& omission);
// The lines that introduce an incident, for a terminal.
[[nodiscard]] std::vector<std::string> incident_lines(
    const api::lost_report& report, const std::optional<api::incident_verdict>& verdict = {});
// `amount` as the C locale prints it, in the database's own format.
[[nodiscard]] std::string local_money(const std::string& amount, const api::money_format& format);

}  // namespace repld::lost_rows
