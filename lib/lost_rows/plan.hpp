// Which lost rows conflict with the present data, and the groups and order in which the others can
// be restored. Pure: a function supplies the present data.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/lost_values.hpp"
#include "lost_rows/lookups.hpp"

namespace repld::lost_rows {

using api::key_values;
using api::parse_record;
using api::row_values;

// The value of that column, if it is an integer.
[[nodiscard]] std::optional<std::int64_t> id_in(const row_values& row, std::size_t column);

struct planned_row {
    const api::lost_row* row = nullptr;
    row_values before{};
    row_values after{};
    std::string conflict{};
    std::size_t waits_for = 0;              // rows that must first give up one of its keys
    std::vector<std::size_t> successors{};  // rows that take one of its keys
    // Changes that need this one because of a foreign key: a new child, or the delete of a parent.
    std::vector<std::size_t> dependents{};
    // From a sequence, and not protected by a key: the index of the id_numbering, and the value.
    std::vector<std::pair<std::size_t, std::int64_t>> new_ids{};

    // The values of these columns, if the change gives the row new ones.
    [[nodiscard]] std::optional<key_values> acquired(const std::vector<std::size_t>& columns) const;
    // Their earlier values, if it gives those up.
    [[nodiscard]] std::optional<key_values> released(const std::vector<std::size_t>& columns) const;
};

struct planned_group {
    std::vector<std::size_t> rows{};  // in the order in which they are applied
    std::string conflict{};           // why it cannot be restored whole
    std::size_t transactions = 0;
    std::size_t incomplete = 0;  // of those: not restored whole by the rows without a conflict
};

// A column that a sequence numbers, in all partitions of its table.
struct id_numbering {
    std::size_t table = 0;  // one of them
    std::size_t column = 0;
    std::int64_t lowest = 0;  // of the lost ids
    std::int64_t highest = 0;
};

// The changes to one database.
struct restore_plan {
    std::vector<planned_row> rows;
    std::vector<planned_group> groups;  // by their first commit
    std::vector<id_numbering> numberings;
    std::map<std::size_t, error> unchecked;  // by table: why its present rows could not be read
    bool has_tables = false;                 // one of them exists, or may
};

// The plan points into `rows`. Precondition: one of them is of that database.
[[nodiscard]] restore_plan plan_restore(const api::lost_report& report,
                                        const std::vector<api::lost_row>& rows,
                                        const api::db_text& database, const present_data& present);

}  // namespace repld::lost_rows
