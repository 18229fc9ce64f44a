#include "moment.hpp"

#include <ctime>

#include <spdlog/fmt/fmt.h>

#include "core/units.hpp"
#include "platform/time_text.hpp"

namespace repld::cli {
namespace {

error not_a_moment(std::string_view text, std::string detail) {
    return {errc::usage, fmt::format("invalid time \"{}\"", text), std::move(detail),
            "Use a local time such as 02:30 or \"2027-01-10 02:30\", or a delay such as +20min."};
}

// The whole text by one of the forms.
bool reads(const std::string& text, const char* form, std::tm& parts) {
    const char* end = ::strptime(text.c_str(), form, &parts);
    return end != nullptr && *end == '\0';
}

bool same_clock(const std::tm& a, const std::tm& b) {
    return a.tm_mday == b.tm_mday && a.tm_hour == b.tm_hour && a.tm_min == b.tm_min;
}

// Nothing where the day has no such hour or the month no such day.
std::optional<duration> since_1970(std::tm parts) {
    parts.tm_isdst = -1;
    std::tm normal = parts;
    const std::time_t seconds = ::mktime(&normal);
    if (seconds < 0 || !same_clock(parts, normal)) return std::nullopt;
    return std::chrono::seconds(seconds);
}

}  // namespace

result<chosen_moment> parse_moment(std::string_view given, duration now) {
    const std::string text(given);
    if (text.starts_with('+')) {
        const auto span = parse_duration(given.substr(1));
        if (!span) return not_a_moment(given, span.error().message);
        if (*span < std::chrono::seconds(1)) return not_a_moment(given, "The minimum delay is 1s.");
        return chosen_moment{*span, std::nullopt};
    }
    const std::time_t seconds = now / std::chrono::seconds(1);
    std::tm today{};
    ::localtime_r(&seconds, &today);
    for (const char* form : {"%H:%M", "%H:%M:%S"}) {
        std::tm parts = today;
        parts.tm_sec = 0;
        if (!reads(text, form, parts)) continue;
        auto at = since_1970(parts);
        if (!at || *at <= now) {
            // Noon, so that a change of the clocks at night does not lead to another day.
            std::tm next = today;
            next.tm_hour = 12;
            next.tm_mday += 1;
            next.tm_isdst = -1;
            ::mktime(&next);
            next.tm_hour = parts.tm_hour;
            next.tm_min = parts.tm_min;
            next.tm_sec = parts.tm_sec;
            at = since_1970(next);
        }
        if (!at)
            return not_a_moment(given, "That time is skipped by a daylight saving time change.");
        return chosen_moment{std::nullopt, at};
    }
    for (const char* form :
         {"%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M", "%Y-%m-%dT%H:%M:%S"}) {
        std::tm parts{};
        if (!reads(text, form, parts)) continue;
        const auto at = since_1970(parts);
        if (!at)
            return not_a_moment(given, "That date and time do not exist in this host's time zone.");
        if (*at <= now) return not_a_moment(given, "That time is in the past.");
        return chosen_moment{std::nullopt, at};
    }
    return not_a_moment(given, "Expected a time of day, a date and time, or a delay.");
}

std::string local_moment_text(duration since_1970) {
    const std::time_t seconds = since_1970 / std::chrono::seconds(1);
    std::tm parts{};
    ::localtime_r(&seconds, &parts);
    return platform::time_text(parts, "%F %T %Z");
}

}  // namespace repld::cli
