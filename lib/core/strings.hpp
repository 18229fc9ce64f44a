// Boost's string algorithms for ASCII, whatever the locale, and compiled once.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace repld {

inline constexpr std::string_view white_space = " \t\n\v\f\r";

[[nodiscard]] std::string to_lower(std::string_view text);
[[nodiscard]] std::string to_upper(std::string_view text);

// A view of `text` without any of these characters at either end.
[[nodiscard]] std::string_view trimmed(std::string_view text, std::string_view any = white_space);

// Every field, also empty ones. An empty text has one.
[[nodiscard]] std::vector<std::string> split_at(std::string_view text, char separator);
// A line feed at the end does not begin another line.
[[nodiscard]] std::vector<std::string> split_lines(std::string_view text);
// The non-empty parts between any of the separators.
[[nodiscard]] std::vector<std::string> split_words(std::string_view text,
                                                   std::string_view separators = white_space);

}  // namespace repld
