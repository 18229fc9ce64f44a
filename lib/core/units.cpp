#include "core/units.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>
#include <charconv>
#include <limits>
#include <span>
#include <system_error>
#include <utility>

#include "core/strings.hpp"
#include "core/utf8.hpp"

namespace repld {

namespace {

struct unit {
    std::string_view name;
    std::uint64_t factor;
};

// Largest first: printing takes the first one that divides the value.
constexpr std::array<unit, 7> time_units{{{"d", 86'400'000'000'000},
                                          {"h", 3'600'000'000'000},
                                          {"min", 60'000'000'000},
                                          {"s", 1'000'000'000},
                                          {"ms", 1'000'000},
                                          {"us", 1'000},
                                          {"ns", 1}}};
constexpr std::array<unit, 5> size_units{{{"TB", std::uint64_t{1} << 40},
                                          {"GB", std::uint64_t{1} << 30},
                                          {"MB", std::uint64_t{1} << 20},
                                          {"kB", std::uint64_t{1} << 10},
                                          {"B", 1}}};

// The name and the largest value of one of the two kinds.
struct family {
    std::span<const unit> units;
    std::string_view noun;
    std::string_view hint;
    std::uint64_t limit;
};

constexpr family durations{
    time_units, "duration",
    "Valid units are \"us\", \"ms\", \"s\", \"min\", \"h\" and \"d\"; for example 6s or 200ms.",
    static_cast<std::uint64_t>(std::numeric_limits<duration::rep>::max())};
constexpr family sizes{
    size_units, "size",
    "Valid units are \"B\", \"kB\", \"MB\", \"GB\" and \"TB\"; for example 16MB.",
    std::numeric_limits<std::uint64_t>::max()};

// Units written out, as in "1 hour".
constexpr std::array<std::pair<std::string_view, std::string_view>, 5> written_out{
    {{"day", "d"}, {"hour", "h"}, {"minute", "min"}, {"second", "s"}, {"millisecond", "ms"}}};

std::string_view short_name(std::string_view name) {
    // failover_limit is written "5/10m"; printing always says "min".
    if (name == "m") return "min";
    const auto one = name.ends_with('s') ? name.substr(0, name.size() - 1) : name;
    for (const auto& [word, unit_name] : written_out)
        if (one == word) return unit_name;
    return name;
}

error refuse(const family& kind, std::string_view text, std::string why) {
    // Only the head of a long text is quoted: it may be a whole file pasted by mistake.
    constexpr std::size_t quoted_max = 40;
    std::string head = utf8_head(text, quoted_max);
    if (text.size() > quoted_max) head += "...";
    return {errc::usage, fmt::format("invalid {} \"{}\"", kind.noun, head), std::move(why),
            std::string(kind.hint)};
}

result<std::uint64_t> parse(const family& kind, std::string_view text) {
    const auto bare = trimmed(text, " \t");
    std::uint64_t number = 0;
    const auto [stop, ec] = std::from_chars(bare.data(), bare.data() + bare.size(), number);
    if (ec == std::errc::result_out_of_range) return refuse(kind, text, "The value is too large.");
    if (ec != std::errc{}) return refuse(kind, text, "It does not begin with a whole number.");
    const auto name = trimmed(bare.substr(static_cast<std::size_t>(stop - bare.data())), " \t");
    if (name.empty()) return refuse(kind, text, "The unit is missing.");
    if (name.front() == '.' || name.front() == ',')
        return refuse(kind, text, "Fractions are not accepted; use a smaller unit.");
    const auto wanted = short_name(name);
    for (const auto& candidate : kind.units) {
        if (candidate.name != wanted) continue;
        if (number > kind.limit / candidate.factor)
            return refuse(kind, text, "The value is too large.");
        return number * candidate.factor;
    }
    return refuse(kind, text, "The unit is not known; units are case sensitive.");
}

std::string format(std::span<const unit> units, std::uint64_t value) {
    for (const auto& candidate : units)
        if (value != 0 && value % candidate.factor == 0)
            return std::to_string(value / candidate.factor) + std::string(candidate.name);
    return {};
}

}  // namespace

result<duration> parse_duration(std::string_view text) {
    auto parsed = parse(durations, text);
    if (!parsed) return std::move(parsed).error();
    return duration{static_cast<duration::rep>(*parsed)};
}

result<std::uint64_t> parse_size(std::string_view text) {
    return parse(sizes, text);
}

std::string format_duration(duration value) {
    if (value <= duration::zero()) return "0s";
    return format(time_units, static_cast<std::uint64_t>(value.count()));
}

std::string format_size(std::uint64_t bytes) {
    if (bytes == 0) return "0B";
    return format(size_units, bytes);
}

}  // namespace repld
