// Commands that people expect from other tools, and the ones to use instead. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace repld::cli {

// The hint for an unknown command word, such as "list" or "failover".
[[nodiscard]] std::optional<std::string> hint_for_guess(std::string_view word);

}  // namespace repld::cli
