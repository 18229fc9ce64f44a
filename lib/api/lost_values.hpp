// The values in a lost row's record literals.
#pragma once

#include "api/lost.hpp"

namespace repld::api {

using row_values = std::vector<std::optional<db_text>>;
using key_values = std::vector<db_text>;

// Yields a condition on a row "t" that was written after the fork: the columns that the report does
// not know still have the values that ADD COLUMN gave them. After a rewrite of the table, the
// catalog no longer has those. NULL: there is no such column.
// Placeholders: the table's OID, and the names of the known columns.
inline constexpr const char* later_columns_sql = R"(
SELECT string_agg(CASE WHEN atthasmissing OR c.relfilenode = c.oid
  THEN format('ROW(t.%I)::text = ROW(%L::text)::text', attname, array_to_string(attmissingval, ''))
  ELSE 'false' END, ' AND ') AS unchanged
FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
WHERE attrelid = {} AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
  AND attname <> ALL ({}))";

// Splits a record literal such as (1,"a b",) into `count` values.
[[nodiscard]] inline row_values parse_record(const db_text& literal, std::size_t count) {
    row_values values(1);
    const std::string& text = literal.bytes;
    const auto is_plain = [](char c) { return c != ',' && c != '"' && c != '\\'; };
    bool quoted = false;
    for (std::size_t i = 1; i + 1 < text.size(); ++i) {
        if (text[i] == ',' && !quoted) {
            values.emplace_back();
            continue;
        }
        std::optional<db_text>& value = values.back();
        if (!value) value.emplace();
        const bool escape = text[i] == '\\' || (quoted && text[i] == '"' && text[i + 1] == '"');
        if (!escape && text[i] == '"') {
            quoted = !quoted;
            continue;
        }
        const std::size_t first = escape ? ++i : i;
        while (i + 2 < text.size() && is_plain(text[i + 1])) ++i;
        value->bytes.append(text, first, i + 1 - first);
    }
    values.resize(count);
    return values;
}

// Nothing if there is no such version or a column is NULL: no constraint applies then.
[[nodiscard]] inline std::optional<key_values> key_of(const row_values& row,
                                                      const std::vector<std::size_t>& columns) {
    key_values key;
    for (const std::size_t column : columns) {
        const std::optional<db_text> value = column < row.size() ? row[column] : std::nullopt;
        if (!value) return std::nullopt;
        key.push_back(*value);
    }
    return key;
}

}  // namespace repld::api
