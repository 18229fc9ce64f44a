#include "logging/printable.hpp"

#include "core/utf8.hpp"

namespace repld {

std::string printable(std::string_view text) {
    std::string clean;
    clean.reserve(text.size());
    while (!text.empty()) {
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
