#include "output/table_printer.hpp"

#include <algorithm>
#include <cstdlib>
#include <numeric>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "output/text.hpp"

namespace repld::cli {
namespace {

const char* escape_of(tint shade) noexcept {
    switch (shade) {
        case tint::none: return "";
        case tint::good: return "\x1b[32m";
        case tint::doubtful: return "\x1b[33m";
        case tint::bad: return "\x1b[31m";
    }
    return "";
}

constexpr std::size_t column_width_least = 4;

// Of the rule below the header. A column of width 0 has been dropped.
std::size_t total_width(const std::vector<std::size_t>& widths) {
    return std::accumulate(widths.begin(), widths.end(), std::size_t{0},
                           [](std::size_t sum, std::size_t one) {
                               return one == 0 ? sum : sum + one + (sum == 0 ? 2 : 3);
                           });
}

// Cells that are too wide continue on further lines.
void append_row(std::string& lines, const std::vector<cell>& row,
                const std::vector<std::size_t>& widths, colours use) {
    std::vector<std::string_view> rests;
    rests.reserve(row.size());
    for (const cell& each : row) rests.emplace_back(each.text);
    for (bool continues = true; std::exchange(continues, false);) {
        const std::size_t start = lines.size();
        for (std::size_t i = 0; i < row.size(); ++i) {
            if (widths[i] == 0) continue;
            const std::string_view part = take_line(rests[i], widths[i]);
            continues = continues || !rests[i].empty();
            lines += lines.size() == start ? " " : " | ";
            if (part.empty() || use == colours::off)
                lines += part;
            else
                lines += tinted(std::string(part), row[i].colour, use);
            lines.append(widths[i] - display_width(part), ' ');
        }
        lines.erase(lines.find_last_not_of(' ') + 1) += '\n';
    }
}

}  // namespace

std::string tinted(const std::string& text, tint shade, colours use) {
    if (use == colours::off || shade == tint::none) return text;
    return escape_of(shade) + text + "\x1b[0m";
}

void table::add(std::vector<cell> row) {
    if (row.size() != header_.size()) std::abort();
    rows_.push_back(std::move(row));
}

std::vector<std::size_t> table::widths() const {
    std::vector<std::size_t> widest;
    widest.reserve(header_.size());
    for (const auto& name : header_)
        widest.push_back(std::max<std::size_t>(display_width(name), 1));
    for (const auto& row : rows_)
        for (std::size_t i = 0; i < row.size(); ++i)
            widest[i] = std::max(widest[i], display_width(row[i].text));
    return widest;
}

bool table::fits(std::size_t limit) const {
    return limit == 0 || total_width(widths()) <= limit;
}

std::string table::text(colours use, std::size_t limit) const {
    std::vector<std::size_t> shown = widths();
    const auto is_too_wide = [&] { return limit != 0 && total_width(shown) > limit; };
    std::vector<std::string> dropped;
    for (const std::string& name : droppable_) {
        const auto column = std::ranges::find(header_, name);
        if (column == header_.end() || !is_too_wide()) continue;
        shown[static_cast<std::size_t>(column - header_.begin())] = 0;
        dropped.push_back(name);
    }
    while (is_too_wide()) {
        std::size_t& widest = *std::ranges::max_element(shown);
        if (widest <= column_width_least) break;
        --widest;
    }
    std::string lines;
    append_row(lines, {header_.begin(), header_.end()}, shown, use);
    std::string rule;
    for (const std::size_t width : shown)
        if (width > 0) rule += (rule.empty() ? "" : "+") + std::string(width + 2, '-');
    lines += rule + '\n';
    for (const auto& row : rows_) append_row(lines, row, shown, use);
    if (!dropped.empty()) lines += fmt::format("(--wide adds: {})\n", fmt::join(dropped, ", "));
    return lines;
}

std::string csv_field(const std::string& text) {
    const auto needs_quotes = [](char c) { return c == ',' || c == '"' || c == '\r' || c == '\n'; };
    if (std::ranges::none_of(text, needs_quotes)) return text;
    std::string quoted = "\"";
    for (const char c : text) {
        if (c == '"') quoted += '"';
        quoted += c;
    }
    return quoted + "\"";
}

std::string table::csv() const {
    std::string lines;
    const auto put = [&](const auto& row, const auto& text) {
        for (std::size_t i = 0; i < row.size(); ++i) {
            lines += (i == 0 ? "" : ",") + csv_field(text(row[i]));
        }
        lines += '\n';
    };
    put(header_, [](const std::string& name) -> const std::string& { return name; });
    for (const auto& row : rows_) {
        put(row, [](const cell& c) -> const std::string& { return c.text; });
    }
    return lines;
}

}  // namespace repld::cli
