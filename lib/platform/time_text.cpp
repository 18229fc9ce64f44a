#include "platform/time_text.hpp"

#include <spdlog/fmt/chrono.h>
#include <spdlog/fmt/fmt.h>

namespace repld::platform {

std::string time_text(const std::tm& parts, std::string_view pattern) {
    return fmt::format(fmt::runtime(fmt::format("{{:{}}}", pattern)), parts);
}

std::string utc_text(std::chrono::seconds since_1970, std::string_view pattern) {
    return time_text(fmt::gmtime(static_cast<std::time_t>(since_1970.count())), pattern);
}

std::string utc_text(duration since_1970, std::string_view pattern) {
    return utc_text(std::chrono::floor<std::chrono::seconds>(since_1970), pattern);
}

std::string iso_time_text(std::chrono::microseconds since_1970) {
    const auto whole = std::chrono::floor<std::chrono::seconds>(since_1970);
    return fmt::format("{}.{:06}Z", utc_text(whole, "%FT%T"), (since_1970 - whole).count());
}

}  // namespace repld::platform
