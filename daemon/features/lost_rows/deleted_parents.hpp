// Finds the saved rows whose parent was deleted by a change that could not be saved. Restoring only
// the children's deletes would strip a row that lives on.
#pragma once

#include <map>

#include "api/lost_values.hpp"
#include "features/lost_rows/table_reader.hpp"

namespace repld::lost {

class deleted_parent_finder {
public:
    void note_row(const api::lost_table& table, const api::lost_row& row);
    void note_omitted_delete(const api::lost_table& table) {
        with_omissions_[table.root] = table.name;
    }
    // An omitted delete has no key, so it asks the former primary which parents it lacks.
    task<void> add_to(api::lost_report& report, table_reader& former_primary) const;

private:
    using referenced_key = std::pair<std::uint32_t, std::vector<api::db_text>>;  // root, columns
    // The transactions that removed a reference, by its values.
    std::map<referenced_key, std::map<api::key_values, std::set<std::uint32_t>>> released_;
    std::map<std::uint32_t, api::table_name> with_omissions_;  // by root: one of its tables
};

}  // namespace repld::lost
