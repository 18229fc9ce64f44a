#include "core/types.hpp"

#include <spdlog/fmt/fmt.h>

#include <charconv>

namespace repld {

namespace {

std::optional<std::uint64_t> parse_hex(std::string_view text) {
    if (text.empty() || text.size() > 8) return std::nullopt;
    std::uint64_t value = 0;
    const auto [end, ec] = std::from_chars(text.data(), text.data() + text.size(), value, 16);
    if (ec != std::errc{} || end != text.data() + text.size()) return std::nullopt;
    return value;
}

}  // namespace

std::string to_string(const ballot& b) {
    return fmt::format("{}.{}", b.term, b.node);
}

std::string to_string(lsn position) {
    return fmt::format("{:X}/{:X}", position.value >> 32U, position.value & 0xFFFFFFFFU);
}

std::string to_string(const wal_position& p) {
    return fmt::format("{} on timeline {}", to_string(p.end), p.timeline);
}

std::optional<lsn> parse_lsn(std::string_view text) {
    const auto slash = text.find('/');
    if (slash == std::string_view::npos) return std::nullopt;
    const auto high = parse_hex(text.substr(0, slash));
    const auto low = parse_hex(text.substr(slash + 1));
    if (!high || !low) return std::nullopt;
    return lsn{(*high << 32) | *low};
}

}  // namespace repld
