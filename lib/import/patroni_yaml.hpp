// Reads YAML as Patroni does: version 1.1, with its booleans, integers and merge keys. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "import/patroni_conf.hpp"

namespace repld::import {

// A mapping. `expanded_bytes` adds up the files of one configuration, which share a limit.
// Errors: configuration (with file and line).
[[nodiscard]] result<patroni_value> parse_patroni_yaml(const std::string& text,
                                                       const std::string& file,
                                                       std::size_t& expanded_bytes);

// Decimal, octal or hexadecimal; a fraction is rounded.
[[nodiscard]] std::optional<std::int64_t> parse_patroni_number(const std::string& text);

}  // namespace repld::import
