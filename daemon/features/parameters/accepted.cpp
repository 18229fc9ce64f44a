#include "features/parameters/accepted.hpp"

#include <algorithm>
#include <array>

#include "features/parameters/host_settings.hpp"
#include "features/parameters/parameter_policy.hpp"

namespace repld {

namespace {

constexpr auto difference_kinds =
    std::to_array<std::string_view>({"parameter", "pg_hba.conf", "pg_ident.conf", "replication",
                                     "software", "unlogged", "version", "certificate", "pooler"});
// What follows may be installed or created later.
constexpr auto open_name_prefixes =
    std::to_array<std::string_view>({"extension ", "library ", "collation ", "locale ", "program ",
                                     "database ", "line ", "certificate ", "pooler "});

bool can_match(const std::string& entry, const std::set<std::string>& names) {
    const bool is_custom_parameter =
        entry.find('.') != std::string::npos &&
        std::ranges::none_of(entry, [](char c) { return c == ' ' || (c >= 'A' && c <= 'Z'); });
    const auto next =
        names.lower_bound(entry.substr(0, entry.size() - (entry.ends_with('*') ? 1 : 0)));
    const bool is_host_setting = std::ranges::any_of(
        host_setting_names(), [&](const std::string& name) { return matches_entry(entry, name); });
    return is_custom_parameter || is_host_setting ||
           (next != names.end() && matches_entry(entry, *next)) ||
           matches_entry(entry, "PostgreSQL") || std::ranges::count(difference_kinds, entry) > 0 ||
           std::ranges::any_of(open_name_prefixes, [&](std::string_view prefix) {
               return entry.starts_with(prefix) || matches_entry(entry, prefix);
           });
}

}  // namespace

bool is_accepted(const api::node_configuration& primary, const api::node_configuration& standby,
                 std::string_view kind, std::string_view name) {
    const auto matches = [&](const std::string& entry) {
        return entry == kind || matches_entry(entry, name);
    };
    return std::ranges::any_of(primary.accepted, matches) ||
           std::ranges::any_of(standby.accepted, matches);
}

std::vector<std::string> unmatched_entries(const std::set<std::string>& entries,
                                           const std::set<std::string>& names) {
    std::vector<std::string> unmatched;
    for (const std::string& entry : entries)
        if (!can_match(entry, names)) unmatched.push_back(entry);
    return unmatched;
}

}  // namespace repld
