// Integers in text that comes from outside.
#pragma once

#include <charconv>
#include <optional>
#include <string_view>

namespace repld::platform {

// Nothing unless the whole text is a number that fits.
template <class T, int Base = 10>
[[nodiscard]] std::optional<T> parse_number(std::string_view text) {
    T value{};
    const char* const end = text.data() + text.size();
    const auto [stop, code] = std::from_chars(text.data(), end, value, Base);
    if (code != std::errc{} || stop != end) return std::nullopt;
    return value;
}

}  // namespace repld::platform
