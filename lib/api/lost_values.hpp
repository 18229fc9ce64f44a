// The values in a lost row's record literals.
#pragma once

#include "api/lost.hpp"

namespace repld::api {

using row_values = std::vector<std::optional<db_text>>;
using key_values = std::vector<db_text>;

// For boost::hash.
[[nodiscard]] inline std::size_t hash_value(const db_text& text) {
    return std::hash<std::string>()(text.bytes);
}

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
[[nodiscard]] row_values parse_record(const db_text& literal, std::size_t count);

// Nothing if there is no such version or a column is NULL: no constraint applies then.
[[nodiscard]] std::optional<key_values> key_of(const row_values& row,
                                               const std::vector<std::size_t>& columns);

}  // namespace repld::api
