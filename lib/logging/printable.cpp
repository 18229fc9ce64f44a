#include "logging/printable.hpp"

#include <algorithm>

#include "core/utf8.hpp"

namespace repld {

std::string printable(std::string_view text) {
    std::string clean;
    clean.reserve(text.size());
    const auto is_plain = [](char c) { return c >= ' ' && c <= '~'; };
    while (!text.empty()) {
        const std::string_view plain(text.begin(), std::ranges::find_if_not(text, is_plain));
        clean += plain;
        text.remove_prefix(plain.size());
        if (text.empty()) break;
        const auto next = first_character(text);
        const bool shown = next && !next->is_control();
        if (shown)
            clean += text.substr(0, next->bytes);
        else
            clean += text[0] == '\n' || text[0] == '\t' || text[0] == '\r' ? ' ' : '?';
        text.remove_prefix(shown ? next->bytes : 1);
    }
    return clean;
}

}  // namespace repld
