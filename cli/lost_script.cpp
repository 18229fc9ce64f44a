#include "lost_script.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <set>

#include "text.hpp"

namespace repld::cli {
namespace {

using api::row_operation;

// Triggers are off, and with them the foreign keys. Only the current transaction can have broken
// one, and only between tables that it has written.
constexpr const char* final_checks = R"(DO $checks$
DECLARE
  fk record;
  orphan text;
  applied bigint := (SELECT sum(n_tup_ins + n_tup_upd + n_tup_del) FROM pg_stat_xact_user_tables);
BEGIN
  FOR fk IN
    SELECT c.conname, c.conrelid::regclass AS child, c.confrelid::regclass AS parent,
      (SELECT CASE relkind WHEN 'r' THEN 'ONLY' END FROM pg_class WHERE oid = c.conrelid) c_only,
      (SELECT CASE relkind WHEN 'r' THEN 'ONLY' END FROM pg_class WHERE oid = c.confrelid) p_only,
      string_agg(format('c.%I', ca.attname), ', ' ORDER BY k) AS columns,
      string_agg(format('p.%I OPERATOR(%s.%s) c.%I', pa.attname, o.oprnamespace::regnamespace,
                        o.oprname, ca.attname), ' AND ') AS matches
    FROM pg_constraint c CROSS JOIN generate_subscripts(c.conkey, 1) k
      JOIN pg_attribute ca ON ca.attrelid = c.conrelid AND ca.attnum = c.conkey[k]
      JOIN pg_attribute pa ON pa.attrelid = c.confrelid AND pa.attnum = c.confkey[k]
      JOIN pg_operator o ON o.oid = c.conpfeqop[k]
    WHERE c.contype = 'f' AND c.convalidated AND c.conparentid = 0 AND EXISTS (
      SELECT FROM pg_stat_xact_user_tables s
      WHERE (n_tup_ins + n_tup_upd > 0
             AND c.conrelid IN (SELECT s.relid UNION SELECT pg_partition_ancestors(s.relid)))
         OR (n_tup_del + n_tup_upd > 0
             AND c.confrelid IN (SELECT s.relid UNION SELECT pg_partition_ancestors(s.relid))))
    GROUP BY c.oid, c.conname, c.conrelid, c.confrelid
  LOOP
    EXECUTE format('SELECT ROW(%1$s)::text FROM %2$s %3$s c WHERE num_nulls(%1$s) = 0 '
                   'AND NOT EXISTS (SELECT FROM %4$s %5$s p WHERE %6$s) LIMIT 1',
                   fk.columns, fk.c_only, fk.child, fk.p_only, fk.parent, fk.matches) INTO orphan;
    IF orphan IS NOT NULL THEN
      RAISE 'conflict: key % of table % would violate foreign key "%"', orphan, fk.child, fk.conname
        USING HINT = 'Nothing was changed in this database. Remove the statements for that key.';
    END IF;
  END LOOP;
  IF applied < current_setting('repld.statements')::bigint THEN
    RAISE WARNING 'only % of % statements found their row as expected; the others were skipped',
      applied, current_setting('repld.statements')
      USING HINT = 'Run "replctl cluster lost --sql" again to see the new conflicts.';
  END IF;
END $checks$;
)";

// The code point of the control character at the start of `text`, and its length. A line end would
// end a comment, and the others are commands to a terminal.
std::optional<std::pair<unsigned, std::size_t>> control_character(std::string_view text) {
    const auto first = static_cast<unsigned char>(text[0]);
    if (first < 0x20 || first == 0x7F) return {{first, 1}};
    if (first == 0xC2 && api::utf8_length(text) == 2 && static_cast<unsigned char>(text[1]) < 0xA0)
        return {{static_cast<unsigned char>(text[1]), 2}};
    return std::nullopt;
}

// Always one line.
std::string sql_literal(const std::optional<api::db_text>& value, bool sql_ascii) {
    if (!value) return "NULL";
    std::string text;
    for (std::string_view rest = value->bytes; !rest.empty();) {
        std::size_t length = api::utf8_length(rest);
        const auto control = control_character(rest);
        if (rest[0] == '\n') {
            text += "\\n";
        } else if (control && control->second == 2 && !sql_ascii) {
            text += fmt::format("\\u{:04x}", control->first);
        } else if (control || length == 0) {
            text += fmt::format("\\x{:02x}", static_cast<unsigned char>(rest[0]));
            length = 1;
        } else {
            if (rest[0] == '\'' || rest[0] == '\\') text += rest[0];
            text += rest.substr(0, length);
        }
        rest.remove_prefix(length);
    }
    return fmt::format("{}'{}'", text.find('\\') == std::string::npos ? "" : "E", text);
}

// Always one line.
std::string sql_identifier(const api::db_text& name) {
    std::string text;
    for (std::string_view rest = name.bytes; !rest.empty();) {
        const auto control = control_character(rest);
        if (control) text += fmt::format("\\{:04x}", control->first);
        if (!control) text.append(rest[0] == '"' || rest[0] == '\\' ? 2 : 1, rest[0]);
        rest.remove_prefix(control ? control->second : 1);
    }
    return fmt::format("{}\"{}\"", text.find('\\') == std::string::npos ? "" : "U&", text);
}

// psql would read a name with "=" as a connection string, and run one in backquotes.
std::string connect_command(const api::db_text& database) {
    std::string encoded;
    for (const char c : database.bytes) {
        const bool plain = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
        encoded += plain ? std::string(1, c) : fmt::format("%{:02X}", static_cast<std::uint8_t>(c));
    }
    if (encoded == database.bytes) return fmt::format("\\connect {}\n", encoded);
    return fmt::format("\\connect -reuse-previous=on postgresql:///{}\n", encoded);
}

void append_item(std::string& list, std::string_view separator, const std::string& item) {
    if (!list.empty()) list += separator;
    list += item;
}

std::string table_sql(const api::lost_table& table) {
    return fmt::format("{}.{}", sql_identifier(table.name.schema),
                       sql_identifier(table.name.table));
}

std::string key_sql(const api::lost_table& table, const api::lost_key& key, const row_values& row) {
    std::string sql;
    for (std::size_t i = 0; i < key.columns.size(); ++i) {
        const std::string column = sql_identifier(table.columns.at(key.columns[i]).name);
        const std::string value = sql_literal(row.at(key.columns[i]), table.sql_ascii);
        const std::string equals = printable(key.equals.at(i).bytes);
        append_item(sql, " AND ",
                    equals.empty() ? fmt::format("format('%s', t.{}) = {}", column, value)
                                   : fmt::format("t.{} {} {}", column, equals, value));
    }
    return sql;
}

// Matches the row only while it is exactly the version that the lost transaction replaced.
std::string old_version_sql(const api::lost_table& table, const planned_row& planned) {
    if (!planned.row->before) return key_sql(table, table.keys.at(0), planned.after);
    std::string columns;
    for (const api::lost_column& column : table.columns)
        append_item(columns, ", ", "t." + sql_identifier(column.name));
    return fmt::format("{} AND ROW({})::text = {}",
                       key_sql(table, table.keys.at(0), planned.before), columns,
                       sql_literal(planned.row->before, table.sql_ascii));
}

std::string insert_sql(const api::lost_table& table, const planned_row& planned) {
    std::string columns;
    std::string values;
    for (std::size_t i = 0; i < table.columns.size(); ++i) {
        if (table.columns[i].generated) continue;
        append_item(columns, ", ", sql_identifier(table.columns[i].name));
        append_item(values, ", ", sql_literal(planned.after.at(i), table.sql_ascii));
    }
    if (columns.empty()) return fmt::format("INSERT INTO {} DEFAULT VALUES;", table_sql(table));
    // No ON CONFLICT: if the insert were skipped, its children would be attached to the other row.
    return fmt::format(
        "INSERT INTO {} ({}) OVERRIDING SYSTEM VALUE {};", table_sql(table), columns,
        planned.row->prepared == 0
            ? fmt::format("VALUES ({})", values)
            : fmt::format("SELECT {} WHERE pg_xact_status('{}') IS DISTINCT FROM 'committed'",
                          values, planned.row->prepared));
}

// Follows a statement. Deferrable constraints are off with the triggers, but \gset fails unless it
// gets exactly one row.
std::string deferrable_checks_sql(const api::lost_table& table, const planned_row& planned) {
    std::string sql;
    for (const api::lost_key& key : table.keys)
        if (table.deferrable && planned.acquired(key.columns))
            sql += fmt::format(
                "SELECT true AS is_unique FROM ONLY {} t WHERE {} HAVING count(*) <= 1 \\gset\n",
                table_sql(table), key_sql(table, key, planned.after));
    return sql;
}

std::string statement_sql(const api::lost_table& table, const planned_row& planned) {
    if (planned.row->operation == row_operation::insert) return insert_sql(table, planned);
    if (planned.row->operation == row_operation::remove)
        return fmt::format("DELETE FROM ONLY {} t WHERE {};", table_sql(table),
                           old_version_sql(table, planned));
    std::string assignments;
    for (std::size_t i = 0; i < table.columns.size(); ++i) {
        if (!planned.before.empty() && planned.before.at(i) == planned.after.at(i)) continue;
        append_item(assignments, ", ",
                    fmt::format("{} = {}", sql_identifier(table.columns[i].name),
                                table.columns[i].generated
                                    ? "DEFAULT"
                                    : sql_literal(planned.after.at(i), table.sql_ascii)));
    }
    return fmt::format("UPDATE ONLY {} t SET {} WHERE {};", table_sql(table), assignments,
                       old_version_sql(table, planned));
}

// What the statements of one database need before and after them.
struct script_needs {
    std::size_t statements = 0;
    std::size_t conflicts = 0;
    bool sql_ascii = false;
    std::set<std::uint64_t> prepared{};
    std::set<std::uint32_t> conflicting{};  // transactions
    std::set<std::string> keyless{};
    std::map<api::db_text, std::int64_t> sequences{};  // the highest restored value

    void add(const api::lost_table& table, const planned_row& planned) {
        sql_ascii = table.sql_ascii;
        if (planned.row->prepared != 0) prepared.insert(planned.row->prepared);
        if (!planned.conflict.empty()) {
            ++conflicts;
            conflicting.insert(planned.row->xid);
        }
        if (!planned.conflict.empty() || planned.in_effect) return;
        ++statements;
        if (!table.has_key) keyless.insert(display_name(table.name));
        for (std::size_t i = 0; i < planned.after.size(); ++i) {
            if (table.columns[i].sequence.bytes.empty()) continue;
            const std::string text = planned.after[i].value_or(api::db_text{}).bytes;
            std::int64_t value = 0;
            std::from_chars(text.data(), text.data() + text.size(), value);
            std::int64_t& highest = sequences[table.columns[i].sequence];
            highest = std::max(highest, value);
        }
    }
};

std::string prologue_sql(const api::db_text& database, const script_needs& needs) {
    std::string sql = fmt::format(
        "\n{}SET client_encoding = '{}';\n{}BEGIN;\n"
        "SET LOCAL session_replication_role = replica; SET LOCAL track_counts = on;\n"
        "SET LOCAL repld.statements = {};\n",
        connect_command(database), needs.sql_ascii ? "SQL_ASCII" : "UTF8", api::row_text_settings,
        needs.statements);
    for (const std::uint64_t xid : needs.prepared)
        sql += fmt::format(
            "DO $$ BEGIN IF pg_xact_status('{}') = 'in progress' THEN\n"
            "  RAISE 'transaction {} is still prepared on this server' USING HINT =\n"
            "    'It was committed on the former primary. Find it in pg_prepared_xacts, run COMMIT "
            "PREPARED, and generate this script again.';\nEND IF; END $$;\n",
            xid, static_cast<std::uint32_t>(xid));
    for (const std::string& name : needs.keyless)
        sql += fmt::format("-- WARNING: {} has no key; every run inserts its rows again.\n", name);
    return sql;
}

std::string epilogue_sql(const script_needs& needs) {
    std::string sql = final_checks;
    // After RESTART a sequence has no last value, and only nextval() shows where it stands.
    for (const auto& [sequence, highest] : needs.sequences)
        sql += fmt::format(
            "SELECT setval(s, {0}) FROM to_regclass({1}) s WHERE {0} BETWEEN "
            "coalesce(pg_sequence_last_value(s) + 1, nextval(s)) AND "
            "(SELECT seqmax FROM pg_sequence WHERE seqrelid = s);\n",
            highest, sql_literal(sequence, needs.sql_ascii));
    return sql + "COMMIT;\n";
}

// What the count of an omission counts, and why that is missing; in the order of omission_kind.
constexpr std::array<std::pair<const char*, const char*>, 13> omission_words{{
    {"change", "that could not be read"},
    {"transaction", "with DDL"},
    {"TRUNCATE or rewrite", "of the whole table"},
    {"transaction", "on large objects"},
    {"old row version", "no longer on the primary"},
    {"updated or deleted row", "in a table without a key"},
    {"row", "in a table that was then dropped, truncated or rewritten"},
    {"transaction", "on a materialized view or a table with another access method"},
    {"transaction", "that may have begun before the oldest available WAL"},
    {"prepared transaction", "with an open outcome"},
    {"fork", "before which the two servers may differ too"},
    {"row", "beyond lost_rows_max_size or the free disk space"},
    {"row", "not read within lost_rows_timeout"},
}};
static_assert(omission_words.size() == wire_names(api::omission_kind{}).size());

std::string counted(std::uint64_t count, const char* noun) {
    return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

// "2027-01-10T02:30:00.123456Z" as "2027-01-10 02:30:00.123"
std::string short_time(const std::string& iso) {
    std::string text = printable(iso.substr(0, 23));
    std::ranges::replace(text, 'T', ' ');
    return text;
}

}  // namespace

std::string display_name(const api::table_name& name) {
    std::string text;
    for (const api::db_text* part : {&name.database, &name.schema, &name.table})
        if (!part->bytes.empty()) append_item(text, ".", printable(part->bytes));
    return text;
}

std::string omission_text(const api::lost_omission& omission) {
    const auto& [noun, reason] = omission_words.at(static_cast<std::size_t>(omission.kind));
    std::string text = display_name(omission.where);
    append_item(text, ": ", fmt::format("{} {}", counted(omission.count, noun), reason));
    if (omission.detail.bytes.empty()) return text;
    return fmt::format("{} ({})", text, printable(omission.detail.bytes));
}

std::vector<std::string> incident_lines(const api::lost_report& report) {
    std::vector<std::string> lines{fmt::format(
        "Incident {}: {} lost on node \"{}\", after {} on timeline {}", printable(report.id),
        report.transactions == 0 ? "an unknown number of transactions"
                                 : counted(report.transactions, "transaction"),
        printable(report.node), to_string(report.fork), report.timeline)};
    if (!report.first_commit.empty())
        lines.push_back(fmt::format("Committed from {} to {} UTC", short_time(report.first_commit),
                                    short_time(report.last_commit)));
    if (report.status == api::report_status::failed)
        lines.push_back(fmt::format("The extraction failed: {}", printable(report.failure.bytes)));
    if (report.status == api::report_status::interrupted)
        lines.emplace_back("The extraction is still running, or was interrupted.");
    return lines;
}

std::string script_header() {
    return R"(-- Restores rows that a failover discarded. repld never applies this script:
-- review it, then run it once with psql on the primary, as a superuser.
--
-- The last commits may never have been acknowledged, so clients may have retried them on the new
-- primary. Restoring such a commit repeats it.
--
-- Each statement is the net change of one row. Known conflicts are commented out, but the rest of
-- their transactions is not. An update or delete is skipped if its row has changed since. A key
-- that has been taken since stops the script and rolls that database back: generate it again.
-- Triggers do not fire, because their effects are among the rows. Foreign keys are checked last.
\set ON_ERROR_STOP on
)";
}

std::size_t write_script(const api::lost_report& report, const std::vector<api::lost_row>& rows,
                         const present_data& present,
                         const std::function<void(const std::string&)>& print) {
    print("\n");
    for (const std::string& line : incident_lines(report)) print(fmt::format("-- {}\n", line));
    for (const api::lost_omission& omission : report.omissions)
        print(fmt::format("-- OMITTED: {}\n", omission_text(omission)));
    std::set<api::db_text> databases;
    for (const api::lost_table& table : report.tables) databases.insert(table.name.database);
    std::size_t conflicts = 0;
    for (const api::db_text& database : databases) {
        const restore_plan plan = plan_restore(report, rows, database, present);
        script_needs needs;
        for (const planned_row& each : plan.rows) needs.add(report.tables[each.row->table], each);
        conflicts += needs.conflicts;
        // Without statements the database may not even exist.
        const bool connects = needs.statements > 0;
        print(connects ? prologue_sql(database, needs)
                       : fmt::format("\n-- Nothing to apply in database \"{}\".\n",
                                     printable(database.bytes)));
        for (const auto& [table, why] : plan.unchecked)
            print(fmt::format("-- WARNING: could not check {} for conflicts: {}\n",
                              display_name(report.tables[table].name), printable(why.message)));
        for (const std::size_t i : plan.order) {
            const planned_row& each = plan.rows[i];
            if (!each.conflict.empty() && each.row->moved)
                print(fmt::format("-- WARNING: the next row was {}\n", api::moved_row_warning));
            if (!each.conflict.empty())
                print(fmt::format("-- CONFLICT: {} (transaction {})\n-- ", each.conflict,
                                  each.row->xid));
            else if (each.in_effect)
                print("-- already in effect: ");
            else if (needs.conflicting.contains(each.row->xid))
                print(
                    fmt::format("-- PARTIAL: transaction {} also has a conflict\n", each.row->xid));
            print(statement_sql(report.tables[each.row->table], each) + "\n");
            if (each.conflict.empty() && !each.in_effect)
                print(deferrable_checks_sql(report.tables[each.row->table], each));
        }
        if (connects) print(epilogue_sql(needs));
    }
    return conflicts;
}

}  // namespace repld::cli
