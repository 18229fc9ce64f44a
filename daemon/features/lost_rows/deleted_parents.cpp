#include "features/lost_rows/deleted_parents.hpp"

#include <numeric>

namespace repld::lost {

void deleted_parent_finder::note_row(const api::lost_table& table, const api::lost_row& row) {
    if (table.references.empty() || !row.before) return;
    const api::row_values before = api::parse_record(*row.before, table.columns.size());
    api::row_values after;
    if (row.after) after = api::parse_record(*row.after, table.columns.size());
    for (const api::lost_reference& reference : table.references)
        if (const auto key = api::key_of(before, reference.columns);
            key && key != api::key_of(after, reference.columns))
            released_[{reference.parent, reference.parent_columns}][*key].insert(row.xid);
}

task<void> deleted_parent_finder::add_to(api::lost_report& report,
                                         table_reader& former_primary) const {
    constexpr std::size_t keys_per_query = 1000;
    for (const auto& [parent, keys] : released_) {
        const auto table = with_omissions_.find(parent.first);
        if (table == with_omissions_.end()) continue;
        api::present_rows_request request{{table->second, parent.second}};
        api::key_lookup& wanted = request.first;
        wanted.key.resize(parent.second.size());
        std::iota(wanted.key.begin(), wanted.key.end(), 0);
        wanted.written_since = 0;
        std::set<std::uint32_t> transactions;
        for (auto next = keys.begin(); next != keys.end();) {
            for (wanted.values.clear(); next != keys.end() && wanted.values.size() < keys_per_query;
                 ++next)
                wanted.values.push_back(next->first);
            const auto found = co_await former_primary.find_present(request);
            // In doubt the parent is gone.
            for (std::size_t i = 0; i < wanted.values.size(); ++i)
                if (!found || i >= found->first.digests.size() || found->first.digests[i].empty())
                    transactions.merge(std::set(keys.at(wanted.values[i])));
        }
        for (const std::uint32_t xid : transactions)
            report.deleted_parents.push_back({parent.first, xid});
    }
}

}  // namespace repld::lost
