#include "lost_rows/script.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "logging/printable.hpp"
#include "lost_rows/groups.hpp"
#include "lost_rows/runtime.hpp"
#include "lost_rows/statements.hpp"
#include "lost_rows/text.hpp"

namespace repld::lost_rows {
namespace {

using script_printer = std::function<void(const std::string&)>;

class database_script {
public:
    database_script(const api::lost_report& report, const restore_plan& plan,
                    const script_options& options, const script_printer& print)
        : report_(report),
          plan_(plan),
          options_(options),
          print_(print),
          first_table_(table_of(plan.rows.front())) {}

    void write() const {
        // Otherwise the database may not even exist.
        if (plan_.has_tables)
            begin();
        else
            print_(fmt::format("\n-- None of these tables exists in database \"{}\".\n",
                               printable(first_table_.name.database.bytes)));
        for (const auto& [table, why] : plan_.unchecked)
            print_(fmt::format("-- WARNING: could not check {} for conflicts: {}\n",
                               display_name(report_.tables[table].name), printable(why.message)));
        for (std::size_t i = 0; i < plan_.groups.size(); ++i) write_group(i + 1, plan_.groups[i]);
        if (plan_.has_tables) end();
    }

private:
    [[nodiscard]] const api::lost_table& table_of(const planned_row& planned) const {
        return report_.tables[planned.row->table];
    }
    [[nodiscard]] std::string literal(const std::string& text) const {
        return sql_literal(api::db_text{text}, first_table_.sql_ascii);
    }

    void begin() const {
        print_(
            fmt::format("\n{}SET client_encoding = '{}';\n{}SET statement_timeout = 0; "
                        "SET default_transaction_isolation = 'read committed';\n",
                        connect_command(first_table_.name.database),
                        first_table_.sql_ascii ? "SQL_ASCII" : "UTF8", api::row_text_settings));
        print_(fmt::format(fmt::runtime(script_cluster_check),
                           static_cast<std::int64_t>(options_.system_identifier)));
        print_(script_loader);
    }

    void write_group(std::size_t number, const planned_group& group) const {
        const auto is_free = [this](std::size_t i) { return plan_.rows[i].conflict.empty(); };
        const bool whole = group.conflict.empty();
        const bool runs = whole || (options_.partial && std::ranges::any_of(group.rows, is_free));
        const char* const off = runs ? "" : "-- ";
        print_("\n");
        if (!whole) print_(fmt::format("-- NOT WHOLE: group {}: {}\n", number, group.conflict));
        print_(fmt::format("{}BEGIN; -- group {}\n", off, number));
        std::optional<std::uint32_t> transaction;
        std::set<std::uint64_t> prepared;
        for (const std::size_t i : group.rows) {
            const planned_row& planned = plan_.rows[i];
            if (std::exchange(transaction, planned.row->xid) != planned.row->xid)
                print_(fmt::format("-- transaction {}, committed at {}\n", planned.row->xid,
                                   printable(planned.row->committed_at)));
            if (planned.row->prepared != 0 && prepared.insert(planned.row->prepared).second)
                print_(
                    fmt::format("{}SELECT WHERE pg_xact_status('{}') = 'aborted'; -- If it is "
                                "still prepared, run COMMIT PREPARED instead.\n",
                                off, planned.row->prepared));
            write_row(planned, runs && is_free(i), !whole);
        }
        print_(fmt::format("{}COMMIT;\n", off));
    }

    void write_row(const planned_row& planned, bool runs, bool partial) const {
        const char* const off = runs ? "" : "-- ";
        for (const auto& [numbering, id] : planned.new_ids)
            print_(
                fmt::format("{}SELECT WHERE NOT EXISTS (SELECT FROM pg_temp.reused_ids WHERE "
                            "(numbering, id) = ({}, {}));\n",
                            off, numbering, id));
        if (!planned.conflict.empty() && planned.row->moved)
            print_(fmt::format("-- WARNING: the next row was {}\n", api::moved_row_warning));
        if (!planned.conflict.empty())
            print_(fmt::format("-- CONFLICT: {}\n", planned.conflict));
        else if (runs && partial)
            print_("-- PARTIAL: other changes of this group are not applied\n");
        print_(off);
        print_(statement_sql(table_of(planned), planned));
        print_("\n");
    }

    // Also past the ids of groups that are not applied, which then stay free for them.
    [[nodiscard]] std::map<api::db_text, std::int64_t> highest_ids() const {
        std::map<api::db_text, std::int64_t> highest;
        for (const planned_row& planned : plan_.rows)
            for (std::size_t i = 0; i < planned.after.size(); ++i) {
                const api::db_text& sequence = table_of(planned).columns[i].sequence;
                const auto id = sequence.bytes.empty() ? std::nullopt : id_in(planned.after, i);
                // An id that was chosen by hand could use up the sequence.
                const std::vector<std::int64_t>& last = table_of(planned).last_ids;
                if (!id || !planned.acquired({i}) || (i < last.size() && *id > last[i])) continue;
                std::int64_t& known = highest.try_emplace(sequence, *id).first->second;
                known = std::max(known, *id);
            }
        return highest;
    }

    void write_saved_columns() const {
        print_(fmt::format(fmt::runtime(script_later_columns), report_.first_unshared_xid,
                           fmt::format(fmt::runtime(api::later_columns_sql), "changed", "known")));
        for (const api::lost_table& table : report_.tables) {
            if (table.name.database != first_table_.name.database) continue;
            std::string names;
            for (const api::lost_column& column : table.columns)
                names += (names.empty() ? "" : ", ") + literal(column.name.bytes);
            print_(fmt::format("CALL pg_temp.save_columns({}, ARRAY[{}]::name[]);\n",
                               name_literal(table), names));
        }
    }

    void end() const {
        print_("\\.\n\n-- The rest runs the groups above. It needs no changes.\n");
        print_(fmt::format(
            "CREATE FUNCTION pg_temp.function_path() RETURNS text LANGUAGE sql AS $${}$$;\n",
            api::function_path_sql));
        write_saved_columns();
        print_(fmt::format("{}{}{}{}{}COMMIT;\n", script_checks, script_sequences, script_runner,
                           script_record, script_restore));
        for (const auto& [sequence, highest] : highest_ids())
            print_(
                fmt::format("CALL pg_temp.advance({}, {});\n", literal(sequence.bytes), highest));
        for (std::size_t i = 0; i < plan_.numberings.size(); ++i) {
            const id_numbering& each = plan_.numberings[i];
            const api::lost_table& table = report_.tables[each.table];
            print_(fmt::format("CALL pg_temp.find_reused_ids({}, {}, {}, {}, {}, '{}');\n", i,
                               name_literal(table), literal(table.columns[each.column].name.bytes),
                               each.lowest, each.highest, report_.first_unshared_xid));
        }
        std::vector<std::size_t> transactions;
        std::vector<std::size_t> incomplete;
        for (const planned_group& group : plan_.groups) {
            transactions.push_back(group.transactions);
            if (options_.partial) incomplete.push_back(group.incomplete);
        }
        print_(fmt::format(
            "CALL pg_temp.restore({}, 'repld.restored_{}_{:x}', '{:x}_{:x}', '{{{}}}', "
            "'{{{}}}');\n",
            options_.role.empty() ? "session_user" : literal(options_.role), report_.timeline,
            report_.fork.value, report_.wal_end.value, report_.rows_bytes,
            fmt::join(transactions, ","), fmt::join(incomplete, ",")));
        print_(script_tally);
    }

    [[nodiscard]] std::string name_literal(const api::lost_table& table) const {
        return literal(fmt::format("{}.{}", plain_identifier(table.name.schema),
                                   plain_identifier(table.name.table)));
    }

    static std::string plain_identifier(const api::db_text& name) {
        std::string text = "\"";
        for (const char c : name.bytes) text.append(c == '"' ? 2 : 1, c);
        return text + '"';
    }

    const api::lost_report& report_;
    const restore_plan& plan_;
    const script_options& options_;
    const script_printer& print_;
    const api::lost_table& first_table_;
};

}  // namespace

std::string script_header() {
    return R"(-- Restores rows that a failover discarded. repld never applies this script:
-- review it, then run it with psql on the primary, as a superuser. The application can go on.
--
-- The last commits may never have been acknowledged, so clients may have retried them on the new
-- primary. Restoring such a commit repeats it.
--
-- A group is a set of transactions that share rows or references. It is applied whole or not at
-- all, and only once. To leave one out, delete it from BEGIN to COMMIT. Each statement is the net
-- change of one row. Triggers do not fire, because their effects are among the rows.
\set ON_ERROR_STOP on
\set AUTOCOMMIT on
\set repld_groups 0
\set repld_restored 0
)";
}

void write_script(const api::lost_report& report, const std::vector<api::lost_row>& rows,
                  const present_data& present, const script_options& options,
                  const script_printer& print, script_totals& totals) {
    print("\n");
    for (const std::string& line : incident_lines(report, options.verdict))
        print(fmt::format("-- {}\n", line));
    for (const api::lost_omission& omission : report.omissions)
        print(fmt::format("-- OMITTED: {}\n", omission_text(omission)));
    if (!report.groups && !rows.empty())
        print(
            "-- WARNING: an earlier version saved this report without all transactions of each "
            "row, so each database is one group.\n");
    std::set<api::db_text> databases;
    for (const api::lost_row& row : rows) databases.insert(report.tables[row.table].name.database);
    std::size_t transactions = unsaved_transactions(report, rows);
    for (const api::db_text& database : databases) {
        const restore_plan plan = plan_restore(report, rows, database, present);
        for (const planned_group& group : plan.groups) {
            transactions += group.transactions;
            if (group.conflict.empty()) continue;
            ++totals.not_whole;
            if (!report.groups && !options.partial) totals.needs_partial = true;
        }
        database_script(report, plan, options, print).write();
    }
    // A longer report that failed includes the transactions of a shorter one.
    totals.transactions = std::max(totals.transactions, transactions);
    totals.has_rows = totals.has_rows || !rows.empty();
}

std::string script_footer(const script_totals& totals) {
    return fmt::format(
        fmt::runtime(script_outcome), totals.transactions, totals.has_rows,
        totals.needs_partial
            ? partial_hint
            : "See the warnings above, and the lines marked NOT WHOLE in the script.");
}

}  // namespace repld::lost_rows
