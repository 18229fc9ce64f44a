// Values as people read them, and the small text tools of the printers. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "logging/printable.hpp"

namespace repld::cli {

// Binary units as PostgreSQL prints them: "0 bytes", "512 bytes", "214 MB", "1.2 GB".
[[nodiscard]] std::string bytes_text(double bytes);

// A length of time: "0.2 s", "12 s", "5 min 3 s", "2 h 5 min", "3 d 4 h". Negative becomes "0.0 s".
[[nodiscard]] std::string seconds_text(double seconds);

// Columns on a terminal, one per code point. Precondition: valid UTF-8 (printable() makes it so).
[[nodiscard]] std::size_t display_width(std::string_view text) noexcept;

// Removes the first line of wrap_text() from `text`, and returns it.
[[nodiscard]] std::string_view take_line(std::string_view& text, std::size_t width);
// Lines of at most `width` columns, broken at spaces where possible. Precondition: width > 0.
[[nodiscard]] std::vector<std::string> wrap_text(std::string_view text, std::size_t width);

// Breaks each line at spaces to fit `width` (0: no limit), with a hanging indent. Quoted text stays
// on one line, so that commands can be copied.
[[nodiscard]] std::string wrap_prose(std::string_view text, std::size_t width);

// The candidate that `word` most likely stands for, when one is near enough to be worth saying.
[[nodiscard]] std::optional<std::string> closest(std::string_view word,
                                                 const std::vector<std::string>& candidates);

}  // namespace repld::cli
