#include "point_in_time.hpp"

#include <strings.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "core/strings.hpp"

namespace repld::cli {
namespace {

constexpr std::int64_t us_per_s = 1'000'000;
constexpr std::int64_t day_seconds = 24 * 3600;
constexpr std::size_t fraction_digits = 6;
constexpr std::string_view name_prefix = "name:";

struct read_time {
    std::tm parts{};
    std::int64_t fraction_us = 0;
    std::string zone{};
    bool has_date = false;
    std::optional<int> days_ago{};  // "today", "yesterday"
};

bool is_digit(char c) {
    return std::isdigit(static_cast<unsigned char>(c)) != 0;
}

// Takes ".25" from the front.
std::int64_t take_fraction(std::string_view& rest) {
    if (rest.empty() || (rest.front() != '.' && rest.front() != ',')) return 0;
    std::string digits;
    std::size_t end = 1;
    for (; end < rest.size() && is_digit(rest[end]); ++end)
        if (digits.size() < fraction_digits) digits += rest[end];
    if (digits.empty()) return 0;
    rest.remove_prefix(end);
    digits.resize(fraction_digits, '0');
    return std::stoll(digits);
}

bool same_word(const std::string& word, const char* other) {
    return ::strcasecmp(word.c_str(), other) == 0;
}

// "14:05:30.25", "02:05 PM", and whatever follows it: a zone, and the year if `date` prints it
// last.
bool read_clock(const char* text, bool year_last, read_time& found) {
    for (const std::string_view form : {"%I:%M:%S %p", "%I:%M %p", "%H:%M:%S", "%H:%M"}) {
        std::tm parts = found.parts;
        const char* const end = ::strptime(text, form.data(), &parts);
        if (end == nullptr) continue;
        std::string_view rest = end;
        if (form.ends_with("%S")) found.fraction_us = take_fraction(rest);
        const bool offset =
            rest.size() > 1 && (rest[0] == '+' || rest[0] == '-') && is_digit(rest[1]);
        if (!rest.empty() && rest[0] != ' ' && !offset && rest != "Z" && rest != "z") continue;
        std::vector<std::string> words = split_words(rest);
        if (year_last) {
            if (words.empty() || words.back().size() != 4) return false;
            const char* const after = ::strptime(words.back().c_str(), "%Y", &parts);
            if (after == nullptr || *after != '\0') return false;
            words.pop_back();
        }
        if (words.size() > 1) return false;
        found.parts = parts;
        found.zone = words.empty() ? "" : words.front();
        return true;
    }
    return false;
}

std::optional<read_time> read_moment(const std::string& text) {
    // ISO 8601, then the output of `date` in the English locales and with -R.
    for (const std::string_view form :
         {"%Y-%m-%dT", "%Y-%m-%d", "%a %b %d ", "%a %d %b %Y", "%a, %d %b %Y"}) {
        read_time found;
        found.has_date = true;
        const char* const end = ::strptime(text.c_str(), form.data(), &found.parts);
        if (end == nullptr) continue;
        const bool year_last = form.find("%Y") == std::string_view::npos;
        if (read_clock(end, year_last, found)) return found;
        const auto rest = split_words(end);
        if (form != "%Y-%m-%d" || rest.size() > 1) continue;
        if (rest.empty()) return found;
        // A day and a zone. "2026-03-01-1405" is more likely a name or a time than an offset.
        const bool attached = *end == 'Z' || *end == '+';
        if ((*end != ' ' && !attached) || (*end == ' ' && is_digit(rest[0][0]))) continue;
        found.zone = rest.front();
        return found;
    }
    read_time found;
    const std::string first = split_words(text).front();
    if (same_word(first, "today")) found.days_ago = 0;
    if (same_word(first, "yesterday")) found.days_ago = 1;
    if (read_clock(text.c_str() + (found.days_ago ? first.size() : 0), false, found)) return found;
    return std::nullopt;
}

// 0: it is no unit of time.
std::int64_t unit_seconds(std::string unit) {
    if (unit.size() > 2 && (unit.back() == 's' || unit.back() == 'S')) unit.pop_back();
    constexpr std::pair<const char*, std::int64_t> units[] = {
        {"s", 1},       {"sec", 1},         {"second", 1},        {"m", 60},
        {"min", 60},    {"minute", 60},     {"h", 3600},          {"hr", 3600},
        {"hour", 3600}, {"d", day_seconds}, {"day", day_seconds}, {"week", 7 * day_seconds}};
    for (const auto& [name, seconds] : units)
        if (same_word(unit, name)) return seconds;
    return 0;
}

// Seconds: "2 hours ago", "1h 30min ago".
std::optional<std::int64_t> read_age(const std::string& text) {
    constexpr std::size_t digits_max = 6;
    const std::vector<std::string> words = split_words(text);
    if (words.size() < 2 || !same_word(words.back(), "ago")) return std::nullopt;
    std::int64_t seconds = 0;
    for (std::size_t i = 0; i + 1 < words.size(); ++i) {
        const std::size_t digits =
            std::min(words[i].find_first_not_of("0123456789"), words[i].size());
        if (digits == 0 || digits > digits_max) return std::nullopt;
        const std::int64_t count = std::stoll(words[i]);
        const std::int64_t unit =
            unit_seconds(digits < words[i].size() ? words[i].substr(digits) : words[++i]);
        if (unit == 0) return std::nullopt;
        seconds += count * unit;
    }
    return seconds;
}

// "20260301" and "release 7" are names; "2026-3-32", "last Monday" and "March 1 14:05" are not.
bool resembles_time(const std::string& text) {
    const bool date = text.find_first_not_of("0123456789-/.") == std::string::npos &&
                      text.find_first_not_of("0123456789") != std::string::npos;
    if (is_digit(text.front()) && (date || text.find(':') != std::string::npos)) return true;
    const std::vector<std::string> words = split_words(text);
    if (words.size() > 1 && same_word(words.back(), "ago")) return true;
    bool named = false;
    for (const std::string& word : words) {
        if (word.find_first_not_of("0123456789:-+/.,") == std::string::npos) continue;
        std::tm ignored{};
        bool known = words.size() > 1 && unit_seconds(word) != 0;
        for (const char* form : {"%a", "%b", "%p"}) {
            const char* const end = ::strptime(word.c_str(), form, &ignored);
            known = known || (words.size() > 1 && end != nullptr && (*end == '\0' || *end == ','));
        }
        for (const char* other : {"now", "today", "yesterday", "noon", "midnight"})
            known = known || same_word(word, other);
        for (const char* filler : {"last", "this", "at", "night", "morning", "evening", "UTC"})
            known = known || (words.size() > 1 && same_word(word, filler));
        if (!known) return false;
        named = true;
    }
    return named;
}

// Makes a zone of the tz database the local one. replctl has one thread.
class zone_scope {
public:
    explicit zone_scope(const std::string& zone) {
        if (const char* const now = std::getenv("TZ")) before_ = now;
        ::setenv("TZ", zone.c_str(), 1);
        ::tzset();
    }
    ~zone_scope() {
        if (before_)
            ::setenv("TZ", before_->c_str(), 1);
        else
            ::unsetenv("TZ");
        ::tzset();
    }
    zone_scope(const zone_scope&) = delete;
    zone_scope& operator=(const zone_scope&) = delete;

private:
    std::optional<std::string> before_;
};

// The C library takes any zone that it does not know for UTC.
bool is_known_zone(const std::string& zone) {
    const char* const directory = std::getenv("TZDIR");
    std::error_code failed;
    return zone.front() != '/' && zone.find('.') == std::string::npos &&
           std::filesystem::is_regular_file(
               std::filesystem::path(directory != nullptr ? directory : "/usr/share/zoneinfo") /
                   zone,
               failed);
}

// Seconds east of Greenwich: "Z", "+01", "-03:30", "+0530".
std::optional<std::int64_t> offset_of(const std::string& zone) {
    if (same_word(zone, "Z") || same_word(zone, "UTC") || same_word(zone, "GMT")) return 0;
    if (zone.empty() || (zone.front() != '+' && zone.front() != '-')) return std::nullopt;
    std::string digits;
    for (const char c : zone.substr(1)) {
        if (c == ':' && digits.size() == 2) continue;
        if (!is_digit(c)) return std::nullopt;
        digits += c;
    }
    if (digits.size() == 1) digits.insert(0, "0");
    if (digits.size() == 2) digits += "00";
    if (digits.size() != 4) return std::nullopt;
    const int hours = std::stoi(digits.substr(0, 2));
    const int minutes = std::stoi(digits.substr(2));
    if (hours > 15 || minutes > 59) return std::nullopt;
    const std::int64_t seconds = hours * 3600 + minutes * 60;
    return zone.front() == '-' ? -seconds : seconds;
}

bool same_time(const std::tm& a, const std::tm& b) {
    return a.tm_mday == b.tm_mday && a.tm_hour == b.tm_hour && a.tm_min == b.tm_min;
}

// The instants at which the local clock showed that time: none or two when the clocks were changed.
// `abbreviation`, if there is one, selects among them.
std::vector<std::int64_t> local_seconds(const std::tm& parts, const std::string& abbreviation) {
    std::vector<std::int64_t> found;
    for (const int summer : {0, 1}) {
        std::tm normal = parts;
        normal.tm_isdst = summer;
        const std::time_t seconds = ::mktime(&normal);
        std::tm again{};
        ::localtime_r(&seconds, &again);
        if (same_time(parts, again) &&
            (abbreviation.empty() || same_word(abbreviation, again.tm_zone)) &&
            (found.empty() || found.front() != seconds))
            found.push_back(seconds);
    }
    return found;
}

// A date that the calendar does not have becomes another one.
bool is_a_day(const std::tm& parts) {
    std::tm normal = parts;
    ::timegm(&normal);
    return same_time(parts, normal);
}

error no_time(std::string_view text, std::string detail) {
    return {errc::usage, fmt::format("invalid time \"{}\"", text), std::move(detail),
            "Use a time such as \"2026-03-01 14:05\", \"2026-03-01 14:05:30+01\" or \"2 hours "
            "ago\", an LSN such as 0/3000148, a restore point as \"name:NAME\", or \"latest\"."};
}

// Sets the day of a time that has none. Without "today" or "yesterday" it is the last such time.
void set_day(read_time& found, std::optional<std::int64_t> offset, std::int64_t now) {
    const std::time_t there = now + offset.value_or(0);
    std::tm day{};
    if (offset)
        ::gmtime_r(&there, &day);
    else
        ::localtime_r(&there, &day);
    const auto clock = [](const std::tm& t) { return (t.tm_hour * 60 + t.tm_min) * 60 + t.tm_sec; };
    day.tm_mday -= found.days_ago.value_or(clock(found.parts) > clock(day) ? 1 : 0);
    ::timegm(&day);  // normalizes the date
    found.parts.tm_year = day.tm_year;
    found.parts.tm_mon = day.tm_mon;
    found.parts.tm_mday = day.tm_mday;
}

result<point_in_time> to_point(std::string_view text, read_time found, duration now) {
    std::optional<zone_scope> in_zone;
    if (found.zone.find('/') != std::string::npos) {
        if (!is_known_zone(found.zone))
            return no_time(text, fmt::format("Time zone \"{}\" is not in this host's tz database.",
                                             found.zone));
        in_zone.emplace(std::exchange(found.zone, {}));
    }
    const auto offset = offset_of(found.zone);
    if (!found.has_date) set_day(found, offset, now / std::chrono::seconds(1));
    if (!is_a_day(found.parts)) return no_time(text, "That date does not exist.");
    const auto seconds = offset ? std::vector<std::int64_t>{::timegm(&found.parts) - *offset}
                                : local_seconds(found.parts, found.zone);
    if (seconds.empty() && !found.zone.empty())
        return no_time(text,
                       fmt::format("\"{}\" is not this host's time zone at that time. Use a UTC "
                                   "offset such as +01:00, or a name such as Europe/Berlin.",
                                   found.zone));
    if (seconds.empty())
        return no_time(text, "That time was skipped by a daylight saving time change.");
    if (seconds.size() > 1)
        return no_time(text,
                       "That time occurred twice because of a daylight saving time change. Add a "
                       "UTC offset such as +01:00.");
    point_in_time point;
    point.time_us = seconds.front() * us_per_s + found.fraction_us;
    return point;
}

}  // namespace

result<point_in_time> parse_point_in_time(std::string_view given, duration now) {
    const std::string text(trimmed(given));
    point_in_time point;
    if (text.empty() || text == name_prefix) return no_time(given, "The value is empty.");
    if (text.starts_with(name_prefix)) {
        point.restore_point = text.substr(name_prefix.size());
        return point;
    }
    point.latest = same_word(text, "latest");
    if (point.latest) return point;
    if (const auto position = parse_lsn(text)) {
        if (!position->valid()) return no_time(text, "0/0 is not a valid LSN.");
        point.position = position;
        return point;
    }
    if (const auto found = read_moment(text)) return to_point(text, *found, now);
    if (const auto age = read_age(text)) {
        point.time_us = (now / std::chrono::seconds(1) - *age) * us_per_s;
        return point;
    }
    if (resembles_time(text)) return no_time(text, "The value is neither a valid time nor an LSN.");
    point.restore_point = text;
    return point;
}

}  // namespace repld::cli
