#include "lost_rows/text.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>

#include "logging/printable.hpp"

namespace repld::lost_rows {
namespace {

// What the count of an omission counts, and why that is missing; in the order of omission_kind.
constexpr std::array<std::pair<const char*, const char*>, 13> omission_words{{
    {"change", "that could not be read"},
    {"transaction", "with DDL"},
    {"TRUNCATE or rewrite", "of the whole table"},
    {"transaction", "on large objects"},
    {"old row version", "no longer on the primary"},
    {"updated or deleted row", "in a table without a key"},
    {"row", "in a table that was then dropped, truncated or rewritten"},
    {"transaction", "on a materialized view or a table with another access method"},
    {"transaction", "that may have begun before the oldest available WAL"},
    {"prepared transaction", "with an open outcome"},
    {"fork", "before which the two servers may differ too"},
    {"row", "beyond lost_rows_max_size or the free disk space"},
    {"row", "not read within lost_rows_timeout"},
}};
static_assert(omission_words.size() == wire_names(api::omission_kind{}).size());

std::string counted(std::uint64_t count, const char* noun) {
    return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

// "2027-01-10T02:30:00.123456Z" as "2027-01-10 02:30:00.123"
std::string short_time(const std::string& iso) {
    std::string text = printable(iso.substr(0, 23));
    std::ranges::replace(text, 'T', ' ');
    return text;
}

}  // namespace

std::string display_name(const api::table_name& name) {
    std::string text;
    for (const api::db_text* part : {&name.database, &name.schema, &name.table})
        if (!part->bytes.empty()) text += (text.empty() ? "" : ".") + printable(part->bytes);
    return text;
}

std::string omission_text(const api::lost_omission& omission) {
    const auto& [noun, reason] = omission_words.at(static_cast<std::size_t>(omission.kind));
    std::string text = display_name(omission.where);
    text += fmt::format("{}{} {}", text.empty() ? "" : ": ", counted(omission.count, noun), reason);
    if (omission.detail.bytes.empty()) return text;
    return fmt::format("{} ({})", text, printable(omission.detail.bytes));
}

std::vector<std::string> incident_lines(const api::lost_report& report,
                                        const std::optional<api::incident_verdict>& verdict) {
    const bool lost = !verdict || verdict->loss == failover_loss::known;
    std::vector<std::string> lines{fmt::format(
        "Incident {}: {} {} on node \"{}\", after {} on timeline {}", printable(report.id),
        report.transactions == 0 ? "an unknown number of transactions"
                                 : counted(report.transactions, "transaction"),
        lost ? "lost" : "discarded", printable(report.node), to_string(report.fork),
        report.timeline)};
    if (!report.first_commit.empty())
        lines.push_back(fmt::format("Committed from {} to {} UTC", short_time(report.first_commit),
                                    short_time(report.last_commit)));
    if (!lost)
        lines.emplace_back(
            verdict->loss == failover_loss::none
                ? "No client was told that they had committed."
                : "It is not known whether a client was told that they had committed.");
    if (verdict && verdict->acknowledged) lines.emplace_back("An operator has acknowledged this.");
    if (report.status == api::report_status::failed)
        lines.push_back(fmt::format("The extraction failed: {}", printable(report.failure.bytes)));
    if (report.status == api::report_status::interrupted)
        lines.emplace_back("The extraction is still running, or was interrupted.");
    return lines;
}

// The digits replace those of the longest amount from the right, and its other digits are removed.
std::string local_money(const std::string& amount, const api::money_format& format) {
    const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
    std::string digits = amount;
    std::erase_if(digits, [&](char c) { return !is_digit(c); });
    digits.erase(0, digits.find_first_not_of('0'));
    const auto least = static_cast<std::size_t>(std::ranges::count_if(format.zero.bytes, is_digit));
    digits.insert(0, least - std::min(least, digits.size()), '0');
    std::string text = amount.starts_with('-') ? format.lowest.bytes : format.highest.bytes;
    std::size_t at = text.size();
    for (; at > 0 && !digits.empty(); --at) {
        if (!is_digit(text[at - 1])) continue;
        text[at - 1] = digits.back();
        digits.pop_back();
    }
    const std::size_t first = text.find_first_of("0123456789");
    return digits.empty() && first <= at ? text.erase(first, at - first) : amount;
}

}  // namespace repld::lost_rows
