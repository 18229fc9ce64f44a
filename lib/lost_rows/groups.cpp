#include "lost_rows/groups.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <boost/container_hash/hash.hpp>
#include <boost/pending/disjoint_sets.hpp>
#include <unordered_map>

namespace repld::lost_rows {
namespace {

template <class Key>
using first_rows = std::unordered_map<Key, std::size_t, boost::hash<Key>>;

class row_sets {
public:
    explicit row_sets(std::size_t count) : sets_(count) {}

    void join(std::size_t a, std::size_t b) { sets_.union_set(a, b); }
    // Joins the rows that come with the same key.
    template <class Key>
    void join_by(first_rows<Key>& first, Key key, std::size_t row) {
        join(first.try_emplace(std::move(key), row).first->second, row);
    }
    std::size_t root_of(std::size_t row) { return sets_.find_set(row); }

private:
    boost::disjoint_sets_with_storage<> sets_;
};

// A key may pass from a row that one transaction deletes to a row that another inserts.
void join_by_keys(const api::lost_report& report, const std::vector<planned_row>& rows,
                  row_sets& sets) {
    first_rows<std::pair<const api::lost_key*, key_values>> by_key;
    first_rows<std::pair<std::size_t, std::int64_t>> by_id;
    for (std::size_t i = 0; i < rows.size(); ++i) {
        for (const api::lost_key& key : report.tables[rows[i].row->table].keys)
            for (auto values : {rows[i].acquired(key.columns), rows[i].released(key.columns)})
                if (values) sets.join_by(by_key, {&key, std::move(*values)}, i);
        for (const auto& id : rows[i].new_ids) sets.join_by(by_id, id, i);
        for (const std::size_t other : rows[i].dependents) sets.join(i, other);
    }
}

std::string omitted_text(api::omission_kind kind) {
    return fmt::format("some of its changes were not saved ({})",
                       wire_names(kind).at(static_cast<std::size_t>(kind)));
}

// An earlier release did not record which transactions an omission concerns.
std::optional<api::omission_kind> any_omission(const api::lost_report& report,
                                               const api::db_text& database) {
    for (const api::lost_omission& each : report.omissions)
        if (each.where.database.bytes.empty() || each.where.database == database) return each.kind;
    return std::nullopt;
}

// Returns the omissions, each under one row of the group that it concerns.
std::map<std::size_t, api::omission_kind> join_by_transactions(const api::lost_report& report,
                                                               const std::vector<planned_row>& rows,
                                                               row_sets& sets) {
    std::map<std::size_t, api::omission_kind> omitted;
    first_rows<std::uint32_t> by_xid;
    for (std::size_t i = 0; i < rows.size(); ++i)
        sets.join_by(by_xid, report.groups ? rows[i].row->xid : 0U, i);
    if (!report.groups) {
        const api::db_text& database = report.tables[rows.front().row->table].name.database;
        if (const auto kind = any_omission(report, database)) omitted[0] = *kind;
        return omitted;
    }
    for (const api::lost_group& group : *report.groups) {
        std::optional<std::size_t> first;
        for (const std::uint32_t xid : group.transactions) {
            const auto row = by_xid.find(xid);
            if (row == by_xid.end()) continue;
            first = first.value_or(row->second);
            sets.join(*first, row->second);
        }
        if (first && group.omitted) omitted[*first] = *group.omitted;
    }
    return omitted;
}

// A row names only the last transaction that changed it. `sharing`: the report's groups, by xid.
void count_transactions(planned_group& group, const std::vector<planned_row>& rows,
                        const std::map<std::uint32_t, const api::lost_group*>& sharing) {
    std::map<std::uint32_t, std::size_t> all;  // by the first of those that share rows
    std::set<std::uint32_t> incomplete;
    for (const std::size_t i : group.rows) {
        const auto found = sharing.find(rows[i].row->xid);
        const api::lost_group* const shared = found != sharing.end() ? found->second : nullptr;
        const std::uint32_t first =
            shared != nullptr ? shared->transactions.front() : rows[i].row->xid;
        all[first] = shared != nullptr ? shared->transactions.size() : 1;
        if (!rows[i].conflict.empty() || (shared != nullptr && shared->omitted))
            incomplete.insert(first);
    }
    for (const auto& [first, count] : all) {
        group.transactions += count;
        if (incomplete.contains(first)) group.incomplete += count;
    }
}

}  // namespace

std::size_t unsaved_transactions(const api::lost_report& report,
                                 const std::vector<api::lost_row>& rows) {
    if (report.status == api::report_status::complete) return 0;
    std::set<std::uint32_t> saved;
    for (const api::lost_row& row : rows) saved.insert(row.xid);
    if (!report.groups || report.status != api::report_status::partial)
        return report.transactions - std::min<std::uint64_t>(report.transactions, saved.size());
    std::size_t count = 0;
    for (const api::lost_group& group : *report.groups)
        if (group.omitted &&
            std::ranges::none_of(group.transactions, [&](auto xid) { return saved.contains(xid); }))
            count += group.transactions.size();
    return count;
}

std::vector<planned_group> form_groups(const api::lost_report& report,
                                       const std::vector<planned_row>& rows,
                                       const std::vector<std::size_t>& order) {
    row_sets sets(rows.size());
    join_by_keys(report, rows, sets);
    const auto omitted = join_by_transactions(report, rows, sets);
    first_rows<std::size_t> positions;  // by root
    for (std::size_t i = 0; i < rows.size(); ++i)
        positions.try_emplace(sets.root_of(i), positions.size());
    std::vector<planned_group> groups(positions.size());
    const auto group_of = [&](std::size_t row) -> planned_group& {
        return groups[positions.at(sets.root_of(row))];
    };
    for (const auto& [row, kind] : omitted) group_of(row).conflict = omitted_text(kind);
    for (const std::size_t i : order) {
        planned_group& group = group_of(i);
        group.rows.push_back(i);
        if (group.conflict.empty() && !rows[i].conflict.empty())
            group.conflict =
                fmt::format("a conflict in transaction {}: {}", rows[i].row->xid, rows[i].conflict);
    }
    std::map<std::uint32_t, const api::lost_group*> sharing;
    if (report.groups)
        for (const api::lost_group& shared : *report.groups)
            for (const std::uint32_t xid : shared.transactions) sharing[xid] = &shared;
    for (planned_group& group : groups) {
        count_transactions(group, rows, sharing);
        if (!report.groups && !omitted.empty()) group.incomplete = group.transactions;
    }
    return groups;
}

}  // namespace repld::lost_rows
