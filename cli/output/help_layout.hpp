// Fits the text of --help to the terminal. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace repld::cli {

// Where the description of an option or command begins.
inline constexpr std::size_t help_column = 24;

// Breaks the lines that are wider than `width` (0: no limit). A description continues in its
// column, and an example after a backslash, so that it can still be pasted.
[[nodiscard]] std::string fit_help(std::string_view help, std::size_t width);

}  // namespace repld::cli
