// The psql script of `cluster lost --sql`. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "lost_rows/plan.hpp"

namespace repld::lost_rows {

struct script_options {
    bool partial = false;  // also the conflict-free statements of groups that cannot be whole
    std::uint64_t system_identifier = 0;
    std::string role{};  // repld's, which records the restored groups
    std::optional<api::incident_verdict> verdict{};
};

// Of the reports of one incident.
struct script_totals {
    std::size_t transactions = 0;
    std::size_t not_whole = 0;  // groups
    bool has_rows = false;
    bool needs_partial = false;  // a conflict blocks a whole database, for lack of groups
};

inline constexpr const char* partial_hint =
    "This report was saved by repld 0.3, so one conflict blocks all rows of its database. Generate "
    "the script with --partial to restore the others.";

[[nodiscard]] std::string script_header();
// Passes the script of one incident to `print`, piece by piece.
// Precondition: each row names a table of the report.
void write_script(const api::lost_report& report, const std::vector<api::lost_row>& rows,
                  const present_data& present, const script_options& options,
                  const std::function<void(const std::string&)>& print, script_totals& totals);
[[nodiscard]] std::string script_footer(const script_totals& totals);

}  // namespace repld::lost_rows
