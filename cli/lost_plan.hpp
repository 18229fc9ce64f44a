// Which lost rows conflict with the present data, and the order in which the others can be
// restored. Pure: a function supplies the present data.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/lost.hpp"

namespace repld::cli {

using row_values = std::vector<std::optional<api::db_text>>;
using key_values = std::vector<api::db_text>;

// Splits a record literal such as (1,"a b",) into `count` values.
[[nodiscard]] row_values parse_record(const api::db_text& literal, std::size_t count);

struct planned_row {
    const api::lost_row* row = nullptr;
    row_values before{};
    row_values after{};
    std::string conflict{};
    bool in_effect = false;
    std::size_t waits_for = 0;              // rows that must first give up one of its keys
    std::vector<std::size_t> successors{};  // rows that take one of its keys
    std::vector<std::size_t> children{};    // rows that reference it

    // The values of these columns, if the change gives the row new ones.
    [[nodiscard]] std::optional<key_values> acquired(const std::vector<std::size_t>& columns) const;
};

// The changes to one database.
struct restore_plan {
    std::vector<planned_row> rows;
    std::vector<std::size_t> order;          // indexes into `rows`
    std::map<std::size_t, error> unchecked;  // by table: why its present rows could not be read
};

using present_data =
    std::function<result<api::present_rows_response>(const api::present_rows_request&)>;

// The plan points into `rows`.
[[nodiscard]] restore_plan plan_restore(const api::lost_report& report,
                                        const std::vector<api::lost_row>& rows,
                                        const api::db_text& database, const present_data& present);

}  // namespace repld::cli
