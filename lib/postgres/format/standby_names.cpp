#include "postgres/format/standby_names.hpp"

#include <algorithm>
#include <cctype>
#include <charconv>

#include "core/strings.hpp"

namespace repld::postgres {

unsigned standbys_awaited(std::string text) {
    const auto first = text.find_first_not_of(" \t\n\r");
    if (first == std::string::npos) return 0;
    text.erase(0, first);
    for (const std::string word : {"any", "first"}) {
        const bool starts = to_lower(text).starts_with(word);
        const auto next = text.find_first_not_of(" \t\n\r", word.size());
        if (starts && next != std::string::npos && std::isdigit(text[next]) != 0)
            text.erase(0, next);
    }
    unsigned count = 0;
    const char* const end = text.data() + text.size();
    const auto [stop, code] = std::from_chars(text.data(), end, count);
    const bool listed = std::find(stop, end, '(') != end;
    return code == std::errc{} && listed ? count : 1;
}

}  // namespace repld::postgres
