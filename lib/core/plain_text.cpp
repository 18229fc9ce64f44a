#include "core/plain_text.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <utility>

#include "core/hex.hpp"
#include "core/utf8.hpp"

namespace repld {

namespace {

constexpr std::size_t name_bytes_max = 63;
constexpr std::size_t shown_bytes_max = 80;

// Control characters, blanks that break lines, and characters that are not seen or change how their
// neighbours are shown.
constexpr std::array<std::pair<std::uint32_t, std::uint32_t>, 11> unseen{{{0x00, 0x1F},
                                                                          {0x7F, 0x9F},
                                                                          {0xAD, 0xAD},
                                                                          {0x61C, 0x61C},
                                                                          {0x180E, 0x180E},
                                                                          {0x200B, 0x200F},
                                                                          {0x2028, 0x202E},
                                                                          {0x2060, 0x206F},
                                                                          {0xFEFF, 0xFEFF},
                                                                          {0xFFF0, 0xFFFF},
                                                                          {0xE0000, 0xE0FFF}}};

bool is_letter_or_digit(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

}  // namespace

bool is_plain_text(std::string_view text) {
    if (!text.empty() && std::string_view("=+-@").find(text.front()) != std::string_view::npos)
        return false;
    while (!text.empty()) {
        const auto next = first_character(text);
        if (!next) return false;
        for (const auto& [from, to] : unseen)
            if (next->code >= from && next->code <= to) return false;
        text.remove_prefix(next->bytes);
    }
    return true;
}

bool is_plain_name(std::string_view text) {
    return !text.empty() && text.size() <= name_bytes_max && is_letter_or_digit(text.front()) &&
           std::all_of(text.begin(), text.end(), [](char c) {
               return is_letter_or_digit(c) || c == '_' || c == '-' || c == '.';
           });
}

std::string escaped(std::string_view text) {
    std::string shown;
    for (const char c : text.substr(0, shown_bytes_max)) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte >= 0x20 && byte < 0x7F)
            shown += c;
        else
            shown += "\\x" + to_hex(std::span(&byte, 1));
    }
    return text.size() > shown_bytes_max ? shown + "..." : shown;
}

}  // namespace repld
