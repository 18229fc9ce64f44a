#include "lost_rows/plan.hpp"

#include <openssl/sha.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <array>
#include <set>

#include "core/strings.hpp"
#include "lost_rows/groups.hpp"
#include "platform/parse_number.hpp"

namespace repld::lost_rows {
namespace {

using api::key_of;
using api::row_operation;

// Both sides may have created an equal row, or added the same amount.
constexpr const char* has_lost_values =
    "the row has these values already: it was restored, or both sides made such a change";

bool is_unprotected_id(const api::lost_table& table, std::size_t column) {
    constexpr std::array<std::uint32_t, 3> integer_types{20, 21, 23};
    return !table.columns[column].sequence.bytes.empty() &&
           std::ranges::count(integer_types, table.columns[column].type) > 0 &&
           std::ranges::count(table.keys, std::vector{column}, &api::lost_key::columns) == 0;
}

std::string digest_of(const std::optional<api::db_text>& literal) {
    if (!literal) return {};
    std::array<std::uint8_t, SHA256_DIGEST_LENGTH> digest{};
    SHA256(reinterpret_cast<const unsigned char*>(literal->bytes.data()), literal->bytes.size(),
           digest.data());
    return to_hex(digest);
}

// Values that a type such as citext or numeric takes for equal get the same text.
std::optional<key_values> folded(std::optional<key_values> key) {
    if (!key) return key;
    for (api::db_text& value : *key) {
        std::string& text = value.bytes;
        text = to_lower(text);
        text.erase(text.find_last_not_of(' ') + 1);
        if (text.find('.') == std::string::npos) continue;
        text.erase(text.find_last_not_of('0') + 1);
        if (text.ends_with('.')) text.pop_back();
    }
    return key;
}

class restore_planner {
public:
    restore_planner(const api::lost_report& report, const std::vector<api::lost_row>& all,
                    const api::db_text& database)
        : report_(report), tables_(report.tables) {
        for (const api::deleted_parent& each : report.deleted_parents)
            left_deleted_.emplace(each.table, each.transaction);
        std::vector<const api::lost_row*> own;
        for (const api::lost_row& row : all)
            if (tables_.at(row.table).name.database == database) own.push_back(&row);
        const auto order_of = [](const api::lost_row* row) {
            return std::tie(row->committed_at, row->xid, row->operation);
        };
        if (!std::ranges::is_sorted(own, {}, order_of)) std::ranges::stable_sort(own, {}, order_of);
        rows_.reserve(own.size());
        for (const api::lost_row* const each : own) {
            const api::lost_row& row = *each;
            const api::lost_table& table = tables_[row.table];
            by_table_[row.table].push_back(rows_.size());
            planned_row& planned = rows_.emplace_back(planned_row{&row});
            if (row.before) planned.before = parse_record(*row.before, table.columns.size());
            if (row.after) planned.after = parse_record(*row.after, table.columns.size());
        }
    }

    restore_plan plan(const present_data& present) && {
        for (planned_row& planned : rows_)
            if (planned.row->operation == row_operation::update && !planned.row->before)
                planned.conflict = "the row has changed again, or its old version is unknown";
        find_new_ids();
        check_keys(present);
        check_new_ids(present);
        link_references();
        sort_by_keys();
        spread_conflicts();
        auto groups = form_groups(report_, rows_, order_);
        const bool has_tables = has_tables_ || !unchecked_.empty();
        return {std::move(rows_), std::move(groups), std::move(numberings_), std::move(unchecked_),
                has_tables};
    }

private:
    using holders = std::map<key_values, std::string>;  // digests; empty: no row has the key

    struct key_check {
        std::size_t table = 0;
        api::lost_key key{};
        bool identifies = false;
        holders found{};
    };

    [[nodiscard]] api::key_lookup lookup_in(std::size_t table, std::vector<std::size_t> key) const {
        api::key_lookup wanted{tables_[table].name, {}, std::move(key)};
        for (const api::lost_column& column : tables_[table].columns)
            wanted.columns.push_back(column.name);
        return wanted;
    }

    [[nodiscard]] key_check check_of(std::size_t table, std::size_t number) const {
        const std::vector<api::lost_key>& keys = tables_[table].keys;
        // An empty key only checks that the table exists.
        key_check check{table, keys.empty() ? api::lost_key() : keys[number],
                        tables_[table].has_key && number == 0};
        if (keys.empty()) return check;
        for (const std::size_t i : by_table_.at(table)) {
            const auto old_key = key_of(rows_[i].before, check.key.columns);
            if (old_key && check.identifies) check.found[*old_key];
            if (const auto new_key = rows_[i].acquired(check.key.columns)) check.found[*new_key];
        }
        return check;
    }

    void check_keys(const present_data& present) {
        std::vector<key_check> checks;
        std::vector<api::key_lookup> lookups;
        for (const auto& [table, members] : by_table_) {
            for (std::size_t i = 0; i == 0 || i < tables_[table].keys.size(); ++i) {
                const key_check& check = checks.emplace_back(check_of(table, i));
                api::key_lookup& wanted = lookups.emplace_back(lookup_in(table, check.key.columns));
                wanted.first_unshared_xid = report_.first_unshared_xid;
                for (const auto& entry : check.found) wanted.values.push_back(entry.first);
            }
        }
        auto answers = look_up(std::move(lookups), present);
        for (std::size_t i = 0; i < checks.size(); ++i) {
            if (!answers[i]) unchecked_.emplace(checks[i].table, answers[i].error());
            if (!unchecked_.contains(checks[i].table)) apply_check(checks[i], *answers[i]);
        }
    }

    void apply_check(key_check& check, api::present_rows& answer) {
        const std::vector<std::size_t>& members = by_table_.at(check.table);
        if (!answer.table_exists) {
            for (const std::size_t i : members)
                rows_[i].conflict = "the table or one of its columns does not exist";
            return;
        }
        has_tables_ = true;
        auto digest = answer.digests.begin();
        for (auto& entry : check.found) entry.second = std::move(*digest++);
        std::map<std::string, std::size_t> vacating;  // by the digest of the old version
        for (const std::size_t i : members)
            if (rows_[i].released(check.key.columns)) vacating[digest_of(rows_[i].row->before)] = i;
        for (const std::size_t i : members) {
            if (check.identifies) check_old_version(rows_[i], check.key, check.found);
            check_new_key(i, check.key, check.found, vacating);
        }
    }

    static void check_old_version(planned_row& planned, const api::lost_key& key, holders& found) {
        const auto old_key = key_of(planned.before, key.columns);
        if (!old_key || found[*old_key] == digest_of(planned.row->before)) return;
        const std::string& holder = found[*old_key];
        planned.conflict = holder.empty()                            ? "the row has been deleted"
                           : holder == digest_of(planned.row->after) ? has_lost_values
                                                                     : "the row has changed again";
    }

    void check_new_key(std::size_t i, const api::lost_key& key, holders& found,
                       const std::map<std::string, std::size_t>& vacating) {
        planned_row& planned = rows_[i];
        const auto new_key = planned.acquired(key.columns);
        if (!new_key) return;
        const std::string& holder = found[*new_key];
        if (holder.empty()) return;
        if (const auto other = vacating.find(holder); other != vacating.end()) {
            if (other->second == i) return;  // another spelling of an equal key, such as 1.0
            rows_[other->second].successors.push_back(i);
            ++planned.waits_for;
        } else if (holder == digest_of(planned.row->after)) {
            planned.conflict = has_lost_values;
        } else if (planned.conflict.empty()) {
            planned.conflict = "another row has its key now";
        }
    }

    // An id that a lost row had before is not new: the row has moved, or has another version.
    void find_new_ids() {
        std::map<std::pair<std::uint32_t, api::db_text>, std::size_t> known;
        std::set<std::pair<std::size_t, std::int64_t>> old_ids;
        for (planned_row& planned : rows_) {
            const api::lost_table& table = tables_[planned.row->table];
            for (std::size_t column = 0; column < table.columns.size(); ++column) {
                if (!is_unprotected_id(table, column)) continue;
                const bool inserts = planned.row->operation == row_operation::insert;
                const auto id = id_in(inserts ? planned.after : planned.before, column);
                if (!id) continue;
                const auto [entry, is_new] =
                    known.try_emplace({table.root, table.columns[column].name}, known.size());
                if (is_new) numberings_.push_back({planned.row->table, column, *id, *id});
                id_numbering& numbering = numberings_[entry->second];
                numbering.lowest = std::min(numbering.lowest, *id);
                numbering.highest = std::max(numbering.highest, *id);
                if (inserts)
                    planned.new_ids.emplace_back(entry->second, *id);
                else
                    old_ids.emplace(entry->second, *id);
            }
        }
        for (planned_row& planned : rows_)
            std::erase_if(planned.new_ids, [&](const auto& id) { return old_ids.contains(id); });
    }

    // [previous release] Such a primary reports no id. The script checks them again anyway.
    void check_new_ids(const present_data& present) {
        std::map<std::size_t, std::set<std::int64_t>> by_numbering;
        std::map<std::size_t, std::size_t> tables;  // by numbering: one that is known to exist
        for (const planned_row& planned : rows_) {
            if (!planned.conflict.empty() || unchecked_.contains(planned.row->table)) continue;
            for (const auto& [numbering, id] : planned.new_ids) {
                by_numbering[numbering].insert(id);
                tables[numbering] = planned.row->table;
            }
        }
        std::vector<api::key_lookup> lookups;
        for (const auto& [numbering, ids] : by_numbering) {
            const id_numbering& each = numberings_[numbering];
            const std::size_t table = tables[numbering];
            lookups.push_back(lookup_in(
                table,
                columns_named(tables_[table], {tables_[each.table].columns[each.column].name})));
            lookups.back().written_since = report_.first_unshared_xid;
            lookups.back().ids = fmt::to_string(fmt::join(ids, ","));
        }
        const auto answers = look_up(std::move(lookups), present);
        std::set<std::pair<std::size_t, std::int64_t>> taken;
        auto answer = answers.begin();
        for (const auto& [numbering, table] : tables) {
            if (*answer)
                for (const std::int64_t id : (*answer)->taken_ids) taken.emplace(numbering, id);
            else
                unchecked_.emplace(table, answer->error());
            ++answer;
        }
        for (planned_row& planned : rows_)
            for (const auto& id : planned.new_ids)
                if (planned.conflict.empty() && taken.contains(id))
                    planned.conflict = "another row has its id now";
    }

    static std::vector<std::size_t> columns_named(const api::lost_table& table,
                                                  const std::vector<api::db_text>& names) {
        std::vector<std::size_t> columns;
        columns.reserve(names.size());
        for (const api::db_text& name : names)
            columns.push_back(static_cast<std::size_t>(
                std::ranges::find(table.columns, name, &api::lost_column::name) -
                table.columns.begin()));
        return columns;
    }

    struct parent_changes {
        std::map<key_values, std::vector<std::size_t>> added{};  // by the folded key
        std::map<key_values, std::vector<std::size_t>> removed{};
    };

    // The children of a row whose key was reused must not be attached to the other row.
    void link_references() {
        using target = std::pair<std::uint32_t, std::vector<api::db_text>>;
        std::map<target, parent_changes> parents;
        for (const auto& [table, members] : by_table_) {
            for (const api::lost_reference& reference : tables_[table].references) {
                const auto [entry, is_new] =
                    parents.try_emplace({reference.parent, reference.parent_columns});
                if (is_new) entry->second = parent_rows(reference);
                for (const std::size_t i : members) link_child(i, reference, entry->second);
            }
        }
    }

    void link_child(std::size_t i, const api::lost_reference& reference,
                    const parent_changes& parents) {
        planned_row& child = rows_[i];
        const char* unsaved = nullptr;
        const auto left = folded(child.released(reference.columns));
        if (left && parents.removed.contains(*left))
            for (const std::size_t parent : parents.removed.at(*left))
                child.dependents.push_back(parent);
        else if (left && left_deleted_.contains({reference.parent, child.row->xid}))
            unsaved = "the row that it referenced was deleted too, and that was not saved";
        const auto key = folded(child.acquired(reference.columns));
        if (key && parents.added.contains(*key))
            for (const std::size_t parent : parents.added.at(*key))
                rows_[parent].dependents.push_back(i);
        else if (key && report_.incomplete_tables.contains(reference.parent))
            unsaved = "it may reference a new row that was not saved";
        if (unsaved != nullptr && child.conflict.empty()) child.conflict = unsaved;
    }

    [[nodiscard]] parent_changes parent_rows(const api::lost_reference& reference) const {
        parent_changes found;
        for (const auto& [position, members] : by_table_) {
            if (tables_[position].root != reference.parent) continue;
            const auto columns = columns_named(tables_[position], reference.parent_columns);
            for (const std::size_t i : members) {
                // An update whose old version is unknown has most likely kept its key.
                if (rows_[i].row->operation == row_operation::update && rows_[i].before.empty())
                    continue;
                if (const auto key = folded(rows_[i].acquired(columns)))
                    found.added[*key].push_back(i);
                if (const auto key = folded(rows_[i].released(columns)))
                    found.removed[*key].push_back(i);
            }
        }
        return found;
    }

    void sort_by_keys() {
        std::set<std::size_t> ready;
        for (std::size_t i = 0; i < rows_.size(); ++i)
            if (rows_[i].waits_for == 0) ready.insert(i);
        while (!ready.empty()) {
            order_.push_back(ready.extract(ready.begin()).value());
            for (const std::size_t next : rows_[order_.back()].successors)
                if (--rows_[next].waits_for == 0) ready.insert(next);
        }
        for (std::size_t i = 0; i < rows_.size(); ++i) {
            if (rows_[i].waits_for == 0) continue;
            rows_[i].conflict = "rows exchange unique keys, which takes a temporary value";
            order_.push_back(i);
        }
    }

    void spread_conflicts() {
        std::vector<std::size_t> pending;
        for (std::size_t i = 0; i < rows_.size(); ++i)
            if (!rows_[i].conflict.empty()) pending.push_back(i);
        const auto mark = [&](std::size_t i, const char* reason) {
            if (!rows_[i].conflict.empty()) return;
            rows_[i].conflict = reason;
            pending.push_back(i);
        };
        while (!pending.empty()) {
            const planned_row& blocked = rows_[pending.back()];
            pending.pop_back();
            for (const std::size_t i : blocked.successors) mark(i, "another row keeps its key");
            for (const std::size_t i : blocked.dependents)
                mark(i, "a foreign key ties it to a row that is in conflict");
        }
    }

    const api::lost_report& report_;
    const std::vector<api::lost_table>& tables_;
    std::map<std::size_t, std::vector<std::size_t>> by_table_;
    std::vector<planned_row> rows_;
    std::vector<std::size_t> order_;
    std::vector<id_numbering> numberings_;
    std::set<std::pair<std::uint32_t, std::uint32_t>> left_deleted_;  // as deleted_parents
    std::map<std::size_t, error> unchecked_;
    bool has_tables_ = false;
};

}  // namespace

std::optional<key_values> planned_row::acquired(const std::vector<std::size_t>& columns) const {
    auto key = key_of(after, columns);
    return key == key_of(before, columns) ? std::nullopt : key;
}

std::optional<key_values> planned_row::released(const std::vector<std::size_t>& columns) const {
    auto key = key_of(before, columns);
    return key == key_of(after, columns) ? std::nullopt : key;
}

std::optional<std::int64_t> id_in(const row_values& row, std::size_t column) {
    const auto value = key_of(row, {column});
    return value ? platform::parse_number<std::int64_t>(value->front().bytes) : std::nullopt;
}

restore_plan plan_restore(const api::lost_report& report, const std::vector<api::lost_row>& rows,
                          const api::db_text& database, const present_data& present) {
    return restore_planner(report, rows, database).plan(present);
}

}  // namespace repld::lost_rows
