#include "server/inspect/server_checks.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <string_view>

#include "core/strings.hpp"
#include "core/upstream.hpp"
#include "node/limits.hpp"
#include "platform/parse_number.hpp"
#include "policy/replay_limits.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/server.hpp"

namespace repld {

namespace {

struct setting_rule {
    const char* setting;
    bool matters_to_primary;
    bool matters_to_standby;
    bool fatal;
    bool (*wrong)(std::string_view value);
    const char* text;
    const char* hint;
};

// PostgreSQL's spellings of "off": unique prefixes count, in any case.
bool is_off(std::string_view value) {
    const auto begins = [&](std::string_view word) {
        return !value.empty() && word.starts_with(value);
    };
    return value == "0" || begins("false") || begins("no") || (value.size() > 1 && begins("off"));
}

bool is_minimal(std::string_view value) {
    return value == "minimal";
}

constexpr setting_rule setting_rules[] = {
    {"hot_standby", false, true, true, is_off,
     "hot_standby is off, so as a standby this server would reject all connections, including "
     "repld's",
     "Set hot_standby = on in the file or with ALTER SYSTEM; no restart is needed on a primary."},
    {"wal_level", true, false, true, is_minimal,
     "wal_level is minimal, so as a primary this server could not have standbys",
     "Set wal_level = replica and restart PostgreSQL."},
    {"full_page_writes", true, true, false, is_off,
     "full_page_writes is off, so a power failure can corrupt data and this server cannot be "
     "rewound",
     "Set full_page_writes = on and reload the configuration."},
    {"fsync", true, true, false, is_off,
     "fsync is off, so a power failure can lose acknowledged commits and corrupt data",
     "Set fsync = on and reload the configuration."},
};

// As the arguments of a shell command.
std::string paths_in(const std::string& directory,
                     const std::optional<std::vector<std::string>>& names) {
    if (!names || names->empty()) return {};
    return fmt::format("{}/{}", directory, fmt::join(*names, " " + directory + "/"));
}

}  // namespace

std::vector<setting_finding> check_settings(const api::setting_values& values, server_role as) {
    std::vector<setting_finding> found;
    for (const setting_rule& r : setting_rules) {
        const bool matters =
            as == server_role::primary ? r.matters_to_primary : r.matters_to_standby;
        if (!matters || !values.contains(r.setting)) continue;
        const std::string value = to_lower(values.at(r.setting));
        if (r.wrong(value)) found.push_back({r.setting, r.fatal, r.text, r.hint});
    }
    return found;
}

std::vector<std::string> checked_settings() {
    std::vector<std::string> names = postgres::all_standby_limits();
    for (const setting_rule& r : setting_rules) names.emplace_back(r.setting);
    return names;
}

std::optional<diagnostic> check_rewind(const api::server_facts& facts,
                                       const api::setting_values& values) {
    if (!facts.wal_log_hints && !facts.data_checksums)
        return diagnostic{
            "this server cannot be rewound because neither wal_log_hints nor data checksums are "
            "enabled",
            "Set wal_log_hints = on and restart PostgreSQL, or enable checksums with "
            "pg_checksums."};
    for (const setting_finding& f : check_settings(values, server_role::primary))
        if (f.setting == "full_page_writes") return diagnostic{f.text, f.hint};
    return std::nullopt;
}

std::optional<diagnostic> check_directories(const api::server_facts& facts) {
    const std::string& data = facts.data_directory;
    if (const std::string paths = paths_in(data, facts.unreadable_directories); !paths.empty())
        return diagnostic{fmt::format("the PostgreSQL user cannot read {}, so this server "
                                      "cannot be rewound or be the source of a clone or rewind",
                                      paths),
                          fmt::format("Run \"chown --reference={} {}\" as root, or use a "
                                      "subdirectory as the data directory.",
                                      data, paths)};
    if (const std::string paths = paths_in(data, facts.exposed_directories); !paths.empty())
        return diagnostic{
            fmt::format("this server will not be rewound because pg_rewind would delete {}, which "
                        "an earlier clone set aside",
                        paths),
            "Delete it if it is no longer needed, or move it out of the data directory."};
    return std::nullopt;
}

std::optional<diagnostic> check_copy_source(const api::server_facts& facts) {
    if (!facts.unreadable_directories) return std::nullopt;
    // pg_basebackup reads neither pg_wal nor the rest of a tablespace's location.
    for (const std::string& name : *facts.unreadable_directories)
        if (name.find('/') == std::string::npos) return check_directories(facts);
    return std::nullopt;
}

std::vector<diagnostic> check_config_files(const api::config_file_errors& errors) {
    std::vector<diagnostic> found;
    const auto report = [&found](const char* where, const std::vector<std::string>& all) {
        if (!all.empty())
            found.push_back({fmt::format("errors in {}: {}", where, fmt::join(all, ", ")),
                             "Fix the file, then run \"replctl node service --action reload\" on "
                             "that node. Until then PostgreSQL cannot restart."});
    };
    report("the configuration", errors.settings);
    report("pg_hba.conf", errors.hba);
    return found;
}

archiver_remark check_archiver(const api::server_facts& facts) {
    using state = archiver_remark::state;
    if (facts.archive_mode == "off") return {{"archiving is off", {}}, state::off};
    const std::string backlog =
        fmt::format("{} WAL files are waiting to be archived", facts.archive_ready);
    if (facts.archive_failing && facts.archive_ready > 0)
        return {{fmt::format(
                     "archive_command is failing on {}; {} WAL files are waiting to be archived",
                     facts.archive_failed_wal.value_or(""), facts.archive_ready),
                 "Fix archive_command; its error is in the PostgreSQL log. Until then pg_wal grows "
                 "and a clean shutdown is delayed."},
                state::fails};
    // A former primary has no archiver to speed up.
    if (static_cast<double>(facts.archive_ready) > ready_segments_max &&
        (!facts.in_recovery || facts.archive_mode != "on"))
        return {{backlog,
                 "Speed up archive_command. It is falling behind, which delays a clean shutdown."},
                state::slow};
    return {{backlog, {}}, state::keeps_up};
}

std::string limits_below(const api::server_facts& standby, const api::server_facts& primary) {
    if (!standby.answered() || !primary.answered()) return {};
    std::vector<std::string> lower;
    for (const std::string& name : replay_limits(primary))
        if (standby.limits->contains(name) && standby.limit(name) < primary.limit(name))
            lower.push_back(
                fmt::format("{} {} < {}", name, standby.limit(name), primary.limit(name)));
    return fmt::to_string(fmt::join(lower, ", "));
}

api::server_facts with_limits_of_next_start(api::server_facts facts) {
    if (!facts.limits) return facts;
    for (auto& [name, value] : *facts.limits)
        if (const auto next = facts.next_start.find(name); next != facts.next_start.end())
            value = std::max(value, platform::parse_number<std::int64_t>(next->second).value_or(0));
    return facts;
}

slot_findings check_slots(const cluster_state& state, node_id self, server_role as,
                          const api::server_facts& facts) {
    std::set<std::string> cascaded;
    for (const member& m : state.members)
        if (wished_upstream(state, m.id) != 0) cascaded.insert(postgres::slot_name(m.id));
    std::set<std::string> present_or_coming;
    if (facts.slots_coming)
        present_or_coming.insert(facts.slots_coming->begin(), facts.slots_coming->end());
    // PostgreSQL only synchronizes from a primary.
    const bool is_cascaded = as == server_role::standby && wished_upstream(state, self) != 0;
    slot_findings found;
    for (const api::slot_facts& slot : facts.slots) {
        present_or_coming.insert(slot.name);
        if (slot.is_lost())
            found.lost.push_back(slot.name);
        else if (slot.is_stranded || (slot.is_synced() && is_cascaded))
            found.stranded.push_back(slot.name);
        if (slot.active || slot.is_polled || slot.is_copy || slot.is_lost() ||
            cascaded.contains(slot.name))
            continue;
        if (as == server_role::standby && slot.is_logical()) {
            if (!slot.is_synced()) found.idle_logical.push_back(slot);
        } else if (as == server_role::primary || !slot.name.starts_with("repld_")) {
            found.idle.push_back(slot);
        }
    }
    for (const member& m : state.members)
        if (const std::string name = postgres::slot_name(m.id);
            m.role == node_role::data && m.id != self && !present_or_coming.contains(name))
            found.missing.push_back(name);
    // If all slots are taken, the problem is max_replication_slots.
    const bool has_room = std::ssize(facts.slots) < facts.limit("max_replication_slots");
    if (!facts.rewind_slot && has_room && !present_or_coming.contains(postgres::rewind_slot))
        found.missing.emplace_back(postgres::rewind_slot);
    return found;
}

}  // namespace repld
