#include "config/accepted.hpp"

#include <algorithm>
#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "config/section_reader.hpp"
#include "core/strings.hpp"
#include "core/units.hpp"

namespace repld::config {

namespace fs = std::filesystem;

namespace {

constexpr duration apply_delay_max = std::chrono::hours(24 * 24);
constexpr duration hook_limit_max = std::chrono::hours(1);
// A failover may wait for it.
constexpr duration before_promotion_max = std::chrono::seconds(10);
constexpr duration pause_limit_min = std::chrono::milliseconds(100);
constexpr duration pause_limit_max = std::chrono::minutes(1);

bool is_lower_alnum(char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

// The text must have each placeholder in `needed`.
result<std::string> accept_placeholders(const std::string& text, std::string_view allowed,
                                        std::string_view needed, const char* expected) {
    std::string found;
    for (auto at = text.find('%'); at != std::string::npos; at = text.find('%', at + 2)) {
        const char letter = at + 1 < text.size() ? text[at + 1] : ' ';
        if (letter != '%' && allowed.find(letter) == std::string_view::npos)
            return error{errc::configuration, expected};
        found += letter;
    }
    for (const char letter : needed)
        if (found.find(letter) == std::string::npos) return error{errc::configuration, expected};
    return text;
}

result<duration> up_to(const std::string& text, duration most) {
    const auto limit = parse_duration(text);
    if (limit && *limit > duration::zero() && *limit <= most) return *limit;
    return error{errc::configuration, fmt::format("expected a duration such as \"5s\", at most {}",
                                                  format_duration(most))};
}

}  // namespace

// Also the application_name and, with '_' for '-', the slot name of the node.
result<std::string> accept_name(const std::string& text) {
    const bool fits = text.size() <= 63 && is_lower_alnum(text.front()) &&
                      std::all_of(text.begin(), text.end(),
                                  [](char c) { return is_lower_alnum(c) || c == '_' || c == '-'; });
    if (fits) return text;
    return error{errc::configuration,
                 "expected 1 to 63 lower-case letters, digits, \"_\" and \"-\", beginning with a "
                 "letter or digit"};
}

result<std::string> accept_location(const std::string& text) {
    const auto allowed = [](char c) {
        return is_lower_alnum(c) || (c >= 'A' && c <= 'Z') ||
               std::string_view("_-. ,:/()").find(c) != std::string_view::npos;
    };
    if (text.size() <= 63 && std::all_of(text.begin(), text.end(), allowed)) return text;
    return error{errc::configuration,
                 "expected 1 to 63 ASCII letters, digits, spaces and \"_-.,:/()\""};
}

result<node_role> accept_role(const std::string& text) {
    if (to_lower(text) == "data") return node_role::data;
    if (to_lower(text) == "witness") return node_role::witness;
    return error{errc::configuration, "expected \"data\" or \"witness\""};
}

result<logging::level> accept_level(const std::string& text) {
    if (const auto level = logging::parse_level(to_lower(text))) return *level;
    return error{errc::configuration, "expected \"debug\", \"info\", \"warning\" or \"error\""};
}

result<logging::format> accept_format(const std::string& text) {
    if (const auto format = logging::parse_format(to_lower(text))) return *format;
    return error{errc::configuration, "expected \"text\" or \"json\""};
}

// Other mistakes show when it runs.
result<std::string> accept_clone_command(const std::string& text) {
    if (text.find("%d") != std::string::npos) return text;
    return error{errc::configuration, "expected a command containing %d, the target directory"};
}

// It must name the host that it fences: one that always hits the same host would let a living
// primary pass for a dead one.
result<std::string> accept_fence_command(const std::string& text) {
    bool named = false;
    for (auto at = text.find('%'); at != std::string::npos; at = text.find('%', at + 2)) {
        const std::string letter = text.substr(at + 1, 1);
        named = named || letter == "n" || letter == "i";
        if (letter != "n" && letter != "i" && letter != "%")
            return error{errc::configuration, "expected only the placeholders %n, %i and %%"};
    }
    if (named) return text;
    return error{errc::configuration,
                 "expected a command with %n or %i, the name or id of the node to fence"};
}

// Whole milliseconds, as the server counts them.
result<duration> accept_delay(const std::string& text) {
    const auto delay = parse_duration(text);
    if (delay && *delay <= apply_delay_max && *delay % std::chrono::milliseconds(1) == duration{})
        return *delay;
    return error{errc::configuration, "expected a duration such as \"1h\", at most 24d"};
}

result<endpoint> accept_endpoint(const std::string& text) {
    return parse_endpoint(text);
}

// Without a slash at the end and without "." and "..", so that paths compare by their parts.
result<fs::path> accept_path(const std::string& text) {
    auto path = fs::path(text);
    if (!path.is_absolute())
        return error{errc::configuration, "expected an absolute path, beginning with \"/\""};
    path = path.lexically_normal();
    if (!path.has_filename() && path.has_relative_path()) path = path.parent_path();
    return path;
}

result<hook_scope> accept_scope(const std::string& text) {
    if (to_lower(text) == "node") return hook_scope::node;
    if (to_lower(text) == "cluster") return hook_scope::cluster;
    return error{errc::configuration, "expected \"node\" or \"cluster\""};
}

result<std::vector<std::string>> accept_events(const std::string& text) {
    std::vector<std::string> names = split_words(text, ", ");
    const auto is_name = [](const std::string& word) {
        return word.find_first_not_of("abcdefghijklmnopqrstuvwxyz_") == std::string::npos;
    };
    if (!names.empty() && std::all_of(names.begin(), names.end(), is_name)) return names;
    return error{errc::configuration, "expected event names, such as \"promoted, fence\""};
}

result<backup_tool> accept_tool(const std::string& text) {
    if (to_lower(text) == "pgbackrest") return backup_tool::pgbackrest;
    if (to_lower(text) == "barman") return backup_tool::barman;
    if (to_lower(text) == "command") return backup_tool::command;
    return error{errc::configuration, "expected \"pgbackrest\", \"barman\" or \"command\""};
}

result<std::string> accept_restore(const std::string& text) {
    return accept_placeholders(text, "bdt", "bd",
                               "expected a command containing %b (backup) and %d (target "
                               "directory); %t (tablespace directory) and %% are also allowed");
}

result<std::string> accept_wal(const std::string& text) {
    return accept_placeholders(
        text, "fpr", "fp",
        "expected a restore_command containing %f (file name) and %p (destination path)");
}

result<duration> accept_pause_limit(const std::string& text) {
    const auto limit = parse_duration(text);
    if (limit && *limit >= pause_limit_min && *limit <= pause_limit_max) return *limit;
    return error{errc::configuration, "expected a duration from 100ms to 1min"};
}

result<bool> accept_when_busy(const std::string& text) {
    if (text == "continue") return false;
    if (text == "abort") return true;
    return error{errc::configuration, "expected \"continue\" or \"abort\""};
}

result<std::string> accept_route_command(const std::string& text) {
    for (auto at = text.find('%'); at != std::string::npos; at = text.find('%', at + 2)) {
        const std::string letter = text.substr(at + 1, 1);
        if (letter != "h" && letter != "p" && letter != "n" && letter != "%")
            return error{errc::configuration, "expected only the placeholders %h, %p, %n and %%"};
    }
    return text;
}

result<duration> accept_hook_limit(const std::string& text) {
    return up_to(text, hook_limit_max);
}

result<duration> accept_promotion_limit(const std::string& text) {
    return up_to(text, before_promotion_max);
}

result<std::string> accept_any(const std::string& text) {
    return text;
}

}  // namespace repld::config
