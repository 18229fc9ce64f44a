#include "lost_rows/statements.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <utility>

#include "core/quoting.hpp"
#include "core/utf8.hpp"
#include "logging/printable.hpp"

namespace repld::lost_rows {
namespace {

// The control character at the start of `text`. A line end would end a comment, and the others are
// commands to a terminal.
std::optional<utf8_character> control_character(std::string_view text) {
    const auto first = first_character(text);
    return first && first->is_control() ? first : std::nullopt;
}

std::string sql_identifier(const api::db_text& name) {
    const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; };
    if (std::ranges::all_of(name.bytes, is_plain)) return '"' + name.bytes + '"';
    std::string text;
    for (std::string_view rest = name.bytes; !rest.empty();) {
        const auto control = control_character(rest);
        if (control) text += fmt::format("\\{:04x}", control->code);
        if (!control) text.append(rest[0] == '"' || rest[0] == '\\' ? 2 : 1, rest[0]);
        rest.remove_prefix(control ? control->bytes : 1);
    }
    return fmt::format("{}\"{}\"", text.find('\\') == std::string::npos ? "" : "U&", text);
}

// A value may be as large as the whole report, so it is copied only once.
void append_literal(std::string& text, const std::optional<api::db_text>& value, bool sql_ascii) {
    if (!value) return static_cast<void>(text += "NULL");
    const std::size_t start = text.size();
    text.reserve(start + value->bytes.size() + value->bytes.size() / 16);
    text += '\'';
    const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '\'' && c != '\\'; };
    for (std::string_view rest = value->bytes; !rest.empty();) {
        const std::string_view plain(rest.begin(),
                                     std::find_if_not(rest.begin(), rest.end(), is_plain));
        text += plain;
        rest.remove_prefix(plain.size());
        if (rest.empty()) break;
        std::size_t length = first_character(rest).value_or(utf8_character()).bytes;
        const auto control = control_character(rest);
        if (rest[0] == '\n') {
            text += "\\n";
        } else if (control && control->bytes == 2 && !sql_ascii) {
            text += fmt::format("\\u{:04x}", control->code);
        } else if (control || length == 0) {
            text += fmt::format("\\x{:02x}", static_cast<unsigned char>(rest[0]));
            length = 1;
        } else {
            if (rest[0] == '\'' || rest[0] == '\\') text += rest[0];
            text += rest.substr(0, length);
        }
        rest.remove_prefix(length);
    }
    text += '\'';
    if (text.find('\\', start) != std::string::npos) text.insert(start, 1, 'E');
}

void append_item(std::string& list, std::string_view separator, const std::string& item) {
    if (!list.empty()) list += separator;
    list += item;
}

// A bare literal takes the operator's type, which for regclass or a domain over it is oid. COALESCE
// gives it the column's type, and the planner reduces that to a constant.
std::string typed_literal(const api::lost_column& column, const std::string& literal) {
    // bigint, smallint, integer, text, varchar and uuid, which are easier to review without it
    constexpr std::array<std::uint32_t, 6> usual_types{20, 21, 23, 25, 1043, 2950};
    if (std::ranges::count(usual_types, column.type) > 0) return literal;
    return fmt::format("COALESCE({}, t.{})", literal, sql_identifier(column.name));
}

std::string key_sql(const api::lost_table& table, const api::lost_key& key, const row_values& row) {
    std::string sql;
    for (std::size_t i = 0; i < key.columns.size(); ++i) {
        const std::string column = sql_identifier(table.columns.at(key.columns[i]).name);
        const std::string value = sql_literal(row.at(key.columns[i]), table.sql_ascii);
        const std::string equals = printable(key.equals.at(i).bytes);
        append_item(sql, " AND ",
                    equals.empty()
                        ? fmt::format("format('%s', t.{}) = {}", column, value)
                        : fmt::format("t.{} {} {}", column, equals,
                                      typed_literal(table.columns.at(key.columns[i]), value)));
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
    for (const api::lost_column& column : table.columns)
        if (!column.generated) append_item(columns, ", ", sql_identifier(column.name));
    std::string sql = "INSERT INTO " + table_sql(table);
    if (columns.empty()) return sql + " DEFAULT VALUES;";
    sql.append(" (").append(columns).append(") OVERRIDING SYSTEM VALUE VALUES ");
    const char* separator = "(";
    for (std::size_t i = 0; i < table.columns.size(); ++i)
        if (!table.columns[i].generated)
            append_literal(sql += std::exchange(separator, ", "), planned.after.at(i),
                           table.sql_ascii);
    sql += ");";
    return sql;
}

}  // namespace

std::string sql_literal(const std::optional<api::db_text>& value, bool sql_ascii) {
    std::string text;
    append_literal(text, value, sql_ascii);
    return text;
}

// psql would read a name with "=" as a connection string, and run one in backquotes.
std::string connect_command(const api::db_text& database) {
    const std::string& name = database.bytes;
    if (name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == std::string::npos)
        return fmt::format("\\connect {}\n", name);
    return fmt::format("\\connect -reuse-previous=on postgresql:///{}\n", percent_encoded(name));
}

std::string table_sql(const api::lost_table& table) {
    return fmt::format("{}.{}", sql_identifier(table.name.schema),
                       sql_identifier(table.name.table));
}

std::string statement_sql(const api::lost_table& table, const planned_row& planned) {
    if (planned.row->operation == api::row_operation::insert) return insert_sql(table, planned);
    if (planned.row->operation == api::row_operation::remove)
        return fmt::format("DELETE FROM ONLY {} t WHERE {};", table_sql(table),
                           old_version_sql(table, planned));
    std::string sql = fmt::format("UPDATE ONLY {} t SET ", table_sql(table));
    const char* separator = "";
    for (std::size_t i = 0; i < table.columns.size(); ++i) {
        if (!planned.before.empty() && planned.before.at(i) == planned.after.at(i)) continue;
        sql += std::exchange(separator, ", ") + sql_identifier(table.columns[i].name) + " = ";
        if (table.columns[i].generated)
            sql += "DEFAULT";
        else
            append_literal(sql, planned.after.at(i), table.sql_ascii);
    }
    sql.append(" WHERE ").append(old_version_sql(table, planned)).append(";");
    return sql;
}

}  // namespace repld::lost_rows
