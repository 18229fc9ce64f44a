#include "server/inspect/parameter_values.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <span>

#include "core/strings.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/control/limits.hpp"

namespace repld {

namespace {

// Reading the files sets pending_restart in this session, also for edits that were never reloaded.
// So that comes first. The settings of repld's own session hide a source of 'command line'.
constexpr const char* parameters_sql = R"(
SELECT count(*) FROM pg_show_all_file_settings();
WITH file AS MATERIALIZED (
  SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting, sourcefile, sourceline, error
  FROM pg_show_all_file_settings() WHERE name IS NOT NULL AND NOT starts_with(setting, '{}')
  ORDER BY lower(name), seqno DESC),
start AS MATERIALIZED (
  SELECT lower(coalesce(pg_read_file('postmaster.opts', 0, 65536, true), '')) AS options)
SELECT coalesce(lower(s.name), f.name) AS name, s.vartype, s.unit, s.reset_val, s.boot_val,
  s.context, s.pending_restart, s.source = 'configuration file' AS from_file,
  s.source IN ('database', 'user', 'database user', 'global', 'client', 'session') AS hidden,
  s.source = 'command line' OR strpos(options, '"' || lower(s.name) || '=') > 0
    OR strpos(options, '"--' || lower(s.name) || '=') > 0 AS command_line,
  current_setting('data_directory') || '/postmaster.opts' AS options_file,
  f.setting AS entry, f.sourcefile, f.sourceline, f.error IS NOT NULL AS rejected,
  lower(f.setting) <> ALL (s.enumvals) AS alias
FROM pg_show_all_settings() s FULL JOIN file f ON f.name = lower(s.name) CROSS JOIN start
WHERE s.name IS NOT NULL OR f.error IS NULL ORDER BY 1)";

struct value_unit {
    std::string_view name;
    double size;
};
// From the largest to the smallest.
constexpr std::array<value_unit, 5> memory_units{
    {{"TB", 0x1p40}, {"GB", 0x1p30}, {"MB", 0x1p20}, {"kB", 0x1p10}, {"B", 1}}};
constexpr std::array<value_unit, 6> time_units{
    {{"d", 864e8}, {"h", 36e8}, {"min", 6e7}, {"s", 1e6}, {"ms", 1e3}, {"us", 1}}};

struct quantity {
    double number = 1;
    std::string_view unit{};
};

// As PostgreSQL's parse_int(): an integer may be octal or hexadecimal, or have a fraction.
std::optional<quantity> parse_quantity(const std::string& text, bool integer) {
    char* end = nullptr;
    auto number = static_cast<double>(std::strtoll(text.c_str(), &end, 0));
    if (!integer || *end == '.' || *end == 'e' || *end == 'E')
        number = std::strtod(text.c_str(), &end);
    if (end == text.c_str() || !std::isfinite(number)) return std::nullopt;
    std::string_view unit(end);
    while (unit.starts_with(' ')) unit.remove_prefix(1);
    while (unit.ends_with(' ')) unit.remove_suffix(1);
    return quantity{number, unit};
}

double size_of(std::span<const value_unit> units, std::string_view name) {
    const auto found = std::find_if(units.begin(), units.end(),
                                    [&](const value_unit& u) { return u.name == name; });
    return found == units.end() ? 0 : found->size;
}

std::string canonical_number(const std::string& text, bool integer, const std::string& unit) {
    const auto given = parse_quantity(text, integer);
    if (!given) return text;
    // Such as "8kB".
    const quantity base = parse_quantity(unit, true).value_or(quantity{1, unit});
    std::span<const value_unit> units = time_units;
    if (base.unit.ends_with('B')) units = memory_units;
    const double base_size = base.number * size_of(units, base.unit);
    double number = given->number;
    if (!given->unit.empty()) {
        if (base_size == 0 || size_of(units, given->unit) == 0) return text;
        number *= size_of(units, given->unit) / base_size;
    }
    if (integer) number = std::rint(number);
    if (number > 0 && base_size != 0)
        for (const value_unit& u : units)
            if (std::fmod(number * base_size, u.size) == 0)
                return fmt::format("{:.0f}{}", number * base_size / u.size, u.name);
    return integer ? fmt::format("{:.0f}", number) : fmt::format("{:g}", number);
}

api::parameter_state parameter_of(const postgres::row_set& rows, std::size_t row) {
    api::parameter_state p{rows.text(row, "name")};
    p.type = rows.text(row, "vartype");
    const auto canonical = [&](const char* column) {
        return canonical_value(p.name, rows.text(row, column), p.type, rows.text(row, "unit"));
    };
    p.default_value = canonical("boot_val");
    const std::string loaded = canonical("reset_val");
    if (rows.flag(row, "command_line")) {
        p.value = loaded;
        p.file = rows.text(row, "options_file");
        return p;
    }
    p.file = rows.text(row, "sourcefile");
    p.line = static_cast<int>(rows.number(row, "sourceline").value_or(0));
    p.raised = postgres::is_limit_override(p.name, rows.text(row, "entry")) &&
               p.file.ends_with("/postgresql.auto.conf");
    const bool pending = rows.flag(row, "pending_restart");
    const bool from_file = rows.flag(row, "from_file");
    const bool hidden = rows.flag(row, "hidden");
    // Some defaults are computed at the start. pending_restart stays set after a change that was
    // taken back, so it is not enough by itself.
    if (p.file.empty())
        p.value = from_file || hidden ? p.default_value : loaded;
    else if (!pending && !hidden && (rows.flag(row, "rejected") || rows.flag(row, "alias")))
        p.value = loaded;
    else
        p.value = canonical("entry");
    // PostgreSQL completes a DateStyle, and replaces a number that means "automatic".
    const bool adjusted =
        p.name == "datestyle" || (!pending && rows.text(row, "context") == "postmaster");
    if (p.type.empty() || hidden || adjusted || to_lower(p.value) == to_lower(loaded)) return p;
    p.running = loaded;
    p.needs_restart = pending;
    return p;
}

}  // namespace

task<result<std::vector<api::parameter_state>>> read_parameters(postgres::connection& session,
                                                                duration limit) {
    const auto rows = co_await session.query_simple(
        fmt::format(parameters_sql, postgres::gated_conf_mark), limit);
    if (!rows) co_return rows.error();
    std::vector<api::parameter_state> all;
    all.reserve(rows->size());
    for (std::size_t row = 0; row < rows->size(); ++row) all.push_back(parameter_of(*rows, row));
    co_return all;
}

std::string canonical_value(const std::string& name, const std::string& text, std::string_view type,
                            std::string_view unit) {
    if (name == postgres::restore_parameter) return postgres::users_command(text);
    if (type == "integer" || type == "real")
        return canonical_number(text, type == "integer", std::string(unit));
    if (is_quoted_list(name)) {
        const bool identifiers = name == "search_path" || name == "temp_tablespaces";
        std::vector<std::string> elements = split_list(text, identifiers);
        for (std::string& element : elements)
            if (element.find_first_of(", \"") != std::string::npos ||
                (identifiers && element != to_lower(element)))
                element = postgres::quote_identifier(element);
        return fmt::to_string(fmt::join(elements, ", "));
    }
    if (type != "bool" && type != "enum") return text;
    std::string word = to_lower(text);
    const auto abbreviates = [&](std::string_view whole) {
        return type == "bool" && !word.empty() ? whole.starts_with(word) : whole == word;
    };
    if (word == "1" || abbreviates("true") || abbreviates("yes")) return "on";
    if (word == "0" || word == "of" || abbreviates("false") || abbreviates("no")) return "off";
    return word;
}

bool is_quoted_list(std::string_view name) {
    return name.ends_with("_libraries") || name == "search_path" || name == "temp_tablespaces" ||
           name == "unix_socket_directories";
}

std::vector<std::string> split_list(std::string_view text, bool identifiers) {
    std::vector<std::string> elements(1);
    std::string blanks;  // count only if more of the element follows
    bool quoted = false;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (c == '"' && !(quoted && text.substr(i + 1).starts_with('"'))) {
            quoted = !quoted;
        } else if (!quoted && c == ',') {
            elements.emplace_back();
            blanks.clear();
        } else if (!quoted && (c == ' ' || c == '\t')) {
            if (!elements.back().empty()) blanks += c;
        } else {
            elements.back() += std::exchange(blanks, {});
            elements.back() += identifiers && !quoted ? to_lower(std::string(1, c)).front() : c;
            if (c == '"') ++i;
        }
    }
    std::erase(elements, "");
    return elements;
}

bool may_be_secret(const api::parameter_state& parameter) {
    const std::string& name = parameter.name;
    const bool is_text = parameter.type.empty() || parameter.type == "string";
    return is_text && (name.ends_with("_command") || name.ends_with("conninfo") ||
                       name.find('.') != std::string::npos);
}

api::parameter_state without_secrets(api::parameter_state parameter) {
    if (!may_be_secret(parameter)) return parameter;
    constexpr const char* hidden = "(hidden)";
    if (!parameter.value.empty()) parameter.value = hidden;
    if (!parameter.running.value_or("").empty()) parameter.running = hidden;
    return parameter;
}

}  // namespace repld
