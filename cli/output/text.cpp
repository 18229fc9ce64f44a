#include "output/text.hpp"

#include <algorithm>
#include <array>
#include <cmath>

#include <spdlog/fmt/fmt.h>

#include "core/edit_distance.hpp"
#include "core/spans.hpp"

namespace repld::cli {

std::string bytes_text(double bytes) {
    static constexpr std::array<const char*, 5> units{"kB", "MB", "GB", "TB", "PB"};
    if (!(bytes > 0)) return "0 bytes";
    if (bytes < 1024) return fmt::format("{:.0f} bytes", bytes);
    std::size_t unit = 0;
    double value = bytes / 1024;
    // 1023.95 would print as "1024 kB".
    while (value >= 1023.5 && unit + 1 < units.size()) {
        value /= 1024;
        ++unit;
    }
    return fmt::format("{:.{}f} {}", value, value < 9.95 ? 1 : 0, units[unit]);
}

std::string seconds_text(double seconds) {
    const std::chrono::duration<double> span(seconds > 0 ? std::min(seconds, 1e9) : 0);
    return describe_duration(std::chrono::round<duration>(span));
}

std::size_t display_width(std::string_view text) noexcept {
    return static_cast<std::size_t>(std::count_if(text.begin(), text.end(), [](char c) {
        return (static_cast<unsigned char>(c) & 0xC0) != 0x80;
    }));
}

std::string wrap_prose(std::string_view text, std::size_t width) {
    constexpr std::string_view indent = "    ";
    std::string wrapped;
    std::size_t column = 0;
    while (!text.empty()) {
        std::size_t end = 1;  // of the next word, which begins with its separator
        for (bool quoted = text.front() == '"';
             end < text.size() && text[end] != '\n' && (quoted || text[end] != ' '); ++end)
            quoted = quoted != (text[end] == '"');
        if (text.starts_with("replctl ") || text.substr(1).starts_with("replctl "))
            end = std::min(text.find('\n', 1), text.size());
        std::string_view word = text.substr(0, end);
        text.remove_prefix(end);
        if (word.front() == '\n') column = 0;
        if (width != 0 && word.front() == ' ' && column > indent.size() &&
            column + display_width(word) > width) {
            wrapped.append("\n").append(indent);
            column = indent.size();
            word.remove_prefix(1);
        }
        wrapped += word;
        column += display_width(word);
    }
    return wrapped;
}

std::string_view take_line(std::string_view& text, std::size_t width) {
    std::size_t end = text.size() <= width ? text.size() : 0;  // of the first `width` characters
    for (std::size_t columns = 0; end < text.size(); ++end)
        if ((columns += display_width(text.substr(end, 1))) > width) break;
    if (end == text.size()) return std::exchange(text, {});
    const std::size_t space = text.rfind(' ', end);
    const bool at_space = space != std::string_view::npos && space > text.find_first_not_of(' ');
    const std::string_view line = text.substr(0, at_space ? space : end);
    text.remove_prefix(at_space ? space + 1 : end);
    return line;
}

std::vector<std::string> wrap_text(std::string_view text, std::size_t width) {
    std::vector<std::string> lines;
    while (lines.empty() || !text.empty()) lines.emplace_back(take_line(text, width));
    return lines;
}

std::optional<std::string> closest(std::string_view word,
                                   const std::vector<std::string>& candidates) {
    // Nobody's typo is that long, and the distance takes quadratic time.
    if (word.empty() || word.size() > 64) return std::nullopt;
    std::optional<std::string> best;
    std::size_t best_distance = word.size() / 3 + 2;
    for (const auto& candidate : candidates) {
        const bool begins = word.size() >= 2 && candidate.starts_with(word);
        const std::size_t edits = begins ? 1 : edit_distance(word, candidate);
        // As many edits as letters would turn any word into any other.
        if (edits < best_distance && edits < std::max<std::size_t>(word.size(), 2)) {
            best_distance = edits;
            best = candidate;
        }
    }
    return best;
}

}  // namespace repld::cli
