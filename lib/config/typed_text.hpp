// Finds the slips of typing and pasting in repld.yaml, so that a message can name the cause.
// Nothing is corrected. Pure.
#pragma once

#include <string_view>
#include <vector>

namespace repld::config {

// A character that looks like a space, a straight quote or nothing at all.
[[nodiscard]] bool has_lookalike(std::string_view text);

// Advice for a line that has a problem; empty if no slip is evident.
[[nodiscard]] std::string_view slip_in(std::string_view line);

// The keys of the section with this name, without its subsections. Empty if there is none.
[[nodiscard]] std::vector<std::string_view> keys_of_section(std::string_view name);

}  // namespace repld::config
