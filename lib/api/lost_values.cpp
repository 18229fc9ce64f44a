#include "api/lost_values.hpp"

#include <algorithm>
#include <cstring>

namespace repld::api {

row_values parse_record(const db_text& literal, std::size_t count) {
    row_values values(1);
    values.reserve(count);
    const std::string& text = literal.bytes;
    bool quoted = false;
    for (std::size_t i = 1; i + 1 < text.size(); ++i) {
        if (text[i] == ',' && !quoted) {
            values.emplace_back();
            continue;
        }
        std::optional<db_text>& slot = values.back();
        db_text& value = slot ? *slot : slot.emplace();
        const bool escape = text[i] == '\\' || (quoted && text[i] == '"' && text[i + 1] == '"');
        if (!escape && text[i] == '"') {
            quoted = !quoted;
            continue;
        }
        const std::size_t first = escape ? ++i : i;
        // Up to the next special character, or to the closing parenthesis.
        const std::size_t plain = std::strcspn(text.c_str() + i + 1, ",\"\\");
        i = std::max(i, std::min(i + plain, text.size() - 2));
        value.bytes.append(text, first, i + 1 - first);
    }
    values.resize(count);
    return values;
}

std::optional<key_values> key_of(const row_values& row, const std::vector<std::size_t>& columns) {
    key_values key;
    for (const std::size_t column : columns) {
        if (column >= row.size()) return std::nullopt;
        const std::optional<db_text>& value = row[column];
        if (!value) return std::nullopt;
        key.reserve(columns.size());
        key.push_back(*value);
    }
    return key;
}

}  // namespace repld::api
