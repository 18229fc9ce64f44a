// UTF-8, with Boost's decoder. Messages from outside (a command's output, a log, libpq) may be in
// any encoding, and pass valid_utf8() where they enter.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace repld {

struct utf8_character {
    std::uint32_t code = 0;
    std::size_t bytes = 0;

    // C0, DEL and C1. Terminals take some of them as commands.
    [[nodiscard]] bool is_control() const { return code < 0x20 || (code >= 0x7F && code < 0xA0); }
};

// Nothing if `text` is empty or does not begin with valid UTF-8.
[[nodiscard]] std::optional<utf8_character> first_character(std::string_view text);

[[nodiscard]] bool is_utf8(std::string_view bytes);

// Each byte that is not part of a character becomes U+FFFD.
[[nodiscard]] std::string valid_utf8(std::string_view bytes);

// At most the first or the last `bytes_max` bytes, without splitting a character.
[[nodiscard]] std::string utf8_head(std::string_view text, std::size_t bytes_max);
[[nodiscard]] std::string utf8_tail(std::string_view text, std::size_t bytes_max);

// Without the byte order mark that Windows editors put at the start of a UTF-8 file.
[[nodiscard]] std::string_view without_bom(std::string_view text);

}  // namespace repld
