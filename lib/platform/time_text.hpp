// Calendar time as text, by fmt. Patterns are those of strftime(), such as "%F %T".
#pragma once

#include <ctime>
#include <string>
#include <string_view>

#include "core/time.hpp"

namespace repld::platform {

[[nodiscard]] std::string time_text(const std::tm& parts, std::string_view pattern);

// In UTC, rounded down to the second.
[[nodiscard]] std::string utc_text(std::chrono::seconds since_1970, std::string_view pattern);
[[nodiscard]] std::string utc_text(duration since_1970, std::string_view pattern);

// "2026-07-01T12:00:00.123456Z"
[[nodiscard]] std::string iso_time_text(std::chrono::microseconds since_1970);

}  // namespace repld::platform
