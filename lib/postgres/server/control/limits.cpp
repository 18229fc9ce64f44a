#include "postgres/server/control/limits.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "platform/parse_number.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/standby_limits.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* replaced_limits_name = "repld.limits";

// The defaults of PostgreSQL 13 to 18.
const limit_values& defaults() {
    static const limit_values known{{"max_connections", 100},
                                    {"max_worker_processes", 8},
                                    {"max_wal_senders", 10},
                                    {"max_prepared_transactions", 0},
                                    {"max_locks_per_transaction", 64},
                                    {"max_replication_slots", 10},
                                    {"max_active_replication_origins", 10}};
    return known;
}

std::string origin_limit_in(const fs::path& data_directory) {
    return origin_limit_name(data_directory_version(data_directory).value_or(0));
}

limit_values defaults_in(const fs::path& data_directory) {
    limit_values values = defaults();
    if (data_directory_version(data_directory).value_or(0) >= 19)
        values["max_locks_per_transaction"] = 128;
    return values;
}

std::optional<std::int64_t> number_of(const std::string& text) {
    return platform::parse_number<std::int64_t>(text.substr(text.starts_with('+') ? 1 : 0));
}

// The operator's entries that repld's overrides have replaced, by the name of each override.
setting_changes find_overrides(const fs::path& data_directory) {
    setting_changes found;
    for (const auto& [name, value] : scan_conf(data_directory / "postgresql.auto.conf").values) {
        if (!is_limit_override(name, value)) continue;
        const auto replaced = scan_conf(data_directory / replaced_limits_name).values;
        found[name] = replaced.contains(name) ? std::optional(replaced.at(name)) : std::nullopt;
    }
    return found;
}

// `instead`: entries to assume in postgresql.auto.conf.
result<std::map<std::string, limit_range>> limits_in_files(const fs::path& data_directory,
                                                           const setting_changes& instead) {
    const limit_values standard = defaults_in(data_directory);
    std::vector<std::string> names;
    for (const auto& [name, value] : standard) names.push_back(name);
    std::map<std::string, limit_range> found;
    const auto take = [&found](const std::string& name, std::int64_t value) {
        const auto [at, fresh] = found.try_emplace(name, limit_range{value, value});
        at->second.least = std::min(at->second.least, value);
        at->second.most = std::max(at->second.most, value);
    };
    for (const fs::path& file : conf_candidates(data_directory)) {
        const auto set = read_conf(file, names);
        if (!set) return set.error();
        for (const std::string& name : names) {
            const auto at = set->find(name);
            const auto value = at == set->end() ? std::nullopt : number_of(at->second);
            take(name, value.value_or(standard.at(name)));
        }
    }
    // postgresql.auto.conf counts after all others.
    for (const std::string& name : names) {
        if (!found.contains(name)) take(name, standard.at(name));
        const auto set = read_auto_setting(data_directory, name);
        if (!set) return set.error();
        const auto& entry = instead.contains(name) ? instead.at(name) : *set;
        const auto value = entry ? number_of(*entry) : std::nullopt;
        if (value) found[name] = {*value, *value};
    }
    return found;
}

}  // namespace

bool is_limit_override(const std::string& name, std::string_view entry) {
    return defaults().contains(name) && entry.starts_with('+');
}

setting_changes raise(const std::map<std::string, limit_range>& files, const limit_values& wanted) {
    setting_changes changes;
    for (const auto& [name, least] : wanted) {
        const auto known = files.find(name);
        const limit_range own = known == files.end() ? limit_range{} : known->second;
        // Never below the value of any file, since that may be the one that counts.
        if (own.least < least) changes[name] = std::to_string(std::max(least, own.most));
    }
    return changes;
}

limit_values required_origin_limit(const fs::path& data_directory, int primary_value) {
    // A magic number, a ReplicationStateOnDisk for each origin, and a checksum.
    constexpr std::uintmax_t entry_bytes = 16;
    std::error_code failed;
    const auto bytes = fs::file_size(data_directory / "pg_logical/replorigin_checkpoint", failed);
    const auto stored = static_cast<std::int64_t>(failed ? 0 : bytes / entry_bytes);
    return {{origin_limit_in(data_directory), std::max<std::int64_t>(stored, primary_value)}};
}

result<bool> has_low_limits(const fs::path& data_directory, const limit_values& wanted) {
    const auto files = limits_in_files(data_directory, {});
    if (!files) return files.error();
    return !raise(*files, wanted).empty();
}

result<std::string> raise_limits(const fs::path& data_directory, const limit_values& wanted) {
    const auto files = limits_in_files(data_directory, {});
    if (!files) return files.error();
    setting_changes changes = raise(*files, wanted);
    if (changes.empty()) return std::string();
    setting_changes replaced = find_overrides(data_directory);
    std::vector<std::string> raised;
    for (auto& [name, value] : changes) {
        const auto entry = read_auto_setting(data_directory, name);
        if (!entry) return entry.error();
        replaced.try_emplace(name, *entry);
        raised.push_back(fmt::format("{} = {}", name, value.value_or("")));
        value = "+" + value.value_or("");
    }
    auto written =
        platform::write_file_durably(data_directory / replaced_limits_name,
                                     change_settings("", replaced), file_mode_in(data_directory));
    if (written) written = write_auto_settings(data_directory, changes);
    if (!written) return std::move(written).error();
    return fmt::format("{}", fmt::join(raised, ", "));
}

result<setting_changes> unneeded_overrides(const fs::path& data_directory,
                                           const limit_values& required) {
    setting_changes overrides = find_overrides(data_directory);
    if (overrides.empty()) return overrides;
    const auto configured = limits_in_files(data_directory, overrides);
    if (!configured) return configured.error();
    limit_values needed = required;
    if (const std::string name = origin_limit_in(data_directory); overrides.contains(name)) {
        const auto entry = read_auto_setting(data_directory, name);
        if (!entry) return entry.error();
        needed.try_emplace(name, number_of(entry->value_or("")).value_or(0));
    }
    for (const auto& [name, value] : raise(*configured, needed)) overrides.erase(name);
    return overrides;
}

std::string too_low(const limit_values& own, const limit_values& wanted) {
    std::vector<std::string> low;
    for (const auto& [name, least] : wanted) {
        const auto has = own.find(name);
        if (has == own.end() || has->second >= least) continue;
        low.push_back(fmt::format("{} {} < {}", name, has->second, least));
    }
    return fmt::format("{}", fmt::join(low, ", "));
}

}  // namespace repld::postgres
