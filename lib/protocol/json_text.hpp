// JSON values to text and back, with Boost.JSON's parser and string escaping. Those of
// nlohmann/json go byte by byte, and take ten times as long on long strings.
#pragma once

#include <cstddef>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "core/result.hpp"

namespace repld::protocol {

// Copying and destroying a value recurses once for each level.
inline constexpr std::size_t json_depth_max = 64;

// Keys count as values. errc::protocol: the detail says what is wrong with the text.
[[nodiscard]] result<nlohmann::json> parse_json(
    std::string_view text, std::size_t values_max = std::numeric_limits<std::size_t>::max());

// Both replace invalid UTF-8 by U+FFFD. With `level`, the text is indented as a value that is
// nested so deeply, by two spaces for each level; without, it is one line.
void append_json_text(std::string& out, const nlohmann::json& value,
                      std::optional<std::size_t> level = {});
void append_json_string(std::string& out, std::string_view text);

}  // namespace repld::protocol
