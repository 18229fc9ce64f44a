#include "core/utf8.hpp"

#include <boost/nowide/utf/utf.hpp>
#include <cstring>

namespace repld {

namespace {

using utf8_traits = boost::nowide::utf::utf_traits<char>;

bool is_ascii_word(const char* bytes) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes, sizeof word);
    return (word & 0x8080808080808080U) == 0;
}

}  // namespace

std::optional<utf8_character> first_character(std::string_view text) {
    const char* next = text.data();
    const std::uint32_t code = utf8_traits::decode(next, text.data() + text.size());
    if (!boost::nowide::utf::is_valid_codepoint(code)) return std::nullopt;
    return utf8_character{code, static_cast<std::size_t>(next - text.data())};
}

bool is_utf8(std::string_view bytes) {
    const char* const end = bytes.data() + bytes.size();
    for (const char* next = bytes.data(); next != end;) {
        if (end - next >= 8 && is_ascii_word(next))
            next += 8;
        else if (static_cast<unsigned char>(*next) < 0x80)
            ++next;
        else if (!boost::nowide::utf::is_valid_codepoint(utf8_traits::decode(next, end)))
            return false;
    }
    return true;
}

// Boost's own conversion also drops the byte after an invalid one, even a quote or a line feed.
std::string valid_utf8(std::string_view bytes) {
    std::string text;
    text.reserve(bytes.size());
    while (!bytes.empty()) {
        const auto next = first_character(bytes);
        text += next ? bytes.substr(0, next->bytes) : "\xEF\xBF\xBD";
        bytes.remove_prefix(next ? next->bytes : 1);
    }
    return text;
}

std::string utf8_head(std::string_view text, std::size_t bytes_max) {
    if (text.size() <= bytes_max) return std::string(text);
    while (bytes_max > 0 && utf8_traits::is_trail(text[bytes_max])) --bytes_max;
    return std::string(text.substr(0, bytes_max));
}

std::string utf8_tail(std::string_view text, std::size_t bytes_max) {
    if (text.size() <= bytes_max) return std::string(text);
    text.remove_prefix(text.size() - bytes_max);
    while (!text.empty() && utf8_traits::is_trail(text.front())) text.remove_prefix(1);
    return std::string(text);
}

std::string_view without_bom(std::string_view text) {
    constexpr std::string_view mark = "\xEF\xBB\xBF";
    return text.starts_with(mark) ? text.substr(mark.size()) : text;
}

}  // namespace repld
