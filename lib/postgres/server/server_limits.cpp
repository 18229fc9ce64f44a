#include "postgres/server/server_limits.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <optional>
#include <vector>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/server/server_start.hpp"
#include "postgres/server/server_starting.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* replaced_limits_name = "repld.limits";

// The defaults are the same in 13 to 18.
const limit_values& defaults() {
    static const limit_values known{{"max_connections", 100},
                                    {"max_worker_processes", 8},
                                    {"max_wal_senders", 10},
                                    {"max_prepared_transactions", 0},
                                    {"max_locks_per_transaction", 64}};
    return known;
}

std::optional<std::int64_t> number_of(const std::string& text) {
    std::int64_t value = 0;
    const char* const end = text.data() + text.size();
    const auto read = std::from_chars(text.data() + (text.starts_with('+') ? 1 : 0), end, value);
    if (read.ec != std::errc() || read.ptr != end) return std::nullopt;
    return value;
}

// The operator's entries that repld's overrides have replaced, by the name of each override.
setting_changes find_overrides(const fs::path& data_directory) {
    setting_changes found;
    for (const auto& [name, value] : scan_conf(data_directory / "postgresql.auto.conf").values) {
        if (!defaults().contains(name) || !value.starts_with('+')) continue;
        const auto replaced = scan_conf(data_directory / replaced_limits_name).values;
        found[name] = replaced.contains(name) ? std::optional(replaced.at(name)) : std::nullopt;
    }
    return found;
}

// `instead`: entries to assume in postgresql.auto.conf.
result<std::map<std::string, limit_range>> limits_in_files(const fs::path& data_directory,
                                                           const setting_changes& instead) {
    std::vector<std::string> names;
    for (const auto& [name, value] : defaults()) names.push_back(name);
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
            take(name, value.value_or(defaults().at(name)));
        }
    }
    // postgresql.auto.conf counts after all others.
    for (const std::string& name : names) {
        const auto set = read_auto_setting(data_directory, name);
        if (!set) return set.error();
        const auto& entry = instead.contains(name) ? instead.at(name) : *set;
        const auto value = entry ? number_of(*entry) : std::nullopt;
        if (value) found[name] = {*value, *value};
    }
    return found;
}

}  // namespace

setting_changes raise(const std::map<std::string, limit_range>& files, const limit_values& wanted) {
    setting_changes changes;
    for (const auto& [name, least] : wanted) {
        const auto known = files.find(name);
        const auto standard = defaults().find(name);
        const std::int64_t without = standard == defaults().end() ? 0 : standard->second;
        const limit_range own =
            known == files.end() ? limit_range{without, without} : known->second;
        // Never below the value of any file, since that may be the one that counts.
        if (own.least < least) changes[name] = std::to_string(std::max(least, own.most));
    }
    return changes;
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
    for (const auto& [name, value] : raise(*configured, required)) overrides.erase(name);
    return overrides;
}

namespace {

// `standby`: the server has to replay WAL, so the limits in its control file apply.
task<result<setting_changes>> overrides_to_drop(server_base& server, bool standby, duration limit) {
    const fs::path data = server.settings.data_directory;
    std::function<result<setting_changes>()> all = [data] { return unneeded_overrides(data, {}); };
    auto found = co_await server.looking.run(std::move(all), limit);
    if (!found || found->empty() || !standby) co_return found;
    const auto control = co_await read_control_data(server.settings.bin_directory, data, limit);
    if (!control) co_return control.error();
    co_return co_await server.looking.run(
        async::job(unneeded_overrides, data, control->primary_limits), limit);
}

void log_dropped(const server_base& server, const setting_changes& overrides) {
    for (const auto& [name, value] : overrides)
        server.note(
            note_level::info,
            fmt::format(
                "removed repld's override of {}; the configured value applies from the next start",
                name));
}

}  // namespace

// A failure is no reason not to start: the override stays until the next attempt.
task<void> server_starter::drop_limit_overrides(bool standby, duration limit) {
    const auto changes = co_await overrides_to_drop(server_, standby, limit);
    if (!changes || changes->empty()) co_return;
    const auto written = co_await server_.disk.run(
        async::job(write_auto_settings, server_.settings.data_directory, *changes), limit);
    if (written) log_dropped(server_, *changes);
}

task<result<void>> local_server::drop_limit_overrides(bool standby, duration limit) {
    const auto held = state_;
    const auto changes = co_await overrides_to_drop(*held, standby, limit);
    if (!changes) co_return changes.error();
    if (changes->empty()) co_return result<void>{};
    const boot_time deadline = platform::boot_now() + limit;
    auto stored = co_await held->running.change(*changes, deadline);
    if (stored) log_dropped(*held, *changes);
    co_return stored;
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

// PostgreSQL does not start, or ends while it replays, if a limit is lower than the primary's.
task<result<bool>> server_starter::raise_limits_after_failure(duration limit) {
    const auto control = co_await read_control_data(server_.settings.bin_directory,
                                                    server_.settings.data_directory, limit);
    if (!control) co_return control.error();
    const auto changed = co_await server_.disk.run(
        async::job(raise_limits, server_.settings.data_directory, control->primary_limits), limit);
    if (!changed) co_return changed.error();
    if (changed->empty()) co_return false;
    server_.note(note_level::warning,
                 "raised what a standby may not have less of than its primary, in "
                 "postgresql.auto.conf: " +
                     *changed);
    co_return true;
}

// From 14 on a running standby pauses its replay for good instead, and refuses to be promoted.
task<void> halted_recovery::explain_pause(observation& seen, pid_t startup, boot_time deadline) {
    if (!seen.replay_paused) {
        paused_ = {};
        co_return;
    }
    if (paused_.startup != startup || paused_.replay != seen.replay) {
        auto rows = co_await link_.statement_until(
            "SELECT name, setting FROM pg_catalog.pg_settings WHERE name IN ('max_connections', "
            "'max_worker_processes', 'max_wal_senders', 'max_prepared_transactions', "
            "'max_locks_per_transaction')",
            deadline);
        const auto control = co_await read_control_data(
            server_.settings.bin_directory, server_.settings.data_directory, until(deadline));
        if (!rows || !control) co_return;
        limit_values own;
        for (std::size_t row = 0; row < rows->size(); ++row)
            own[rows->text(row, "name")] = number_of(rows->text(row, "setting")).value_or(0);
        paused_ = {startup, seen.replay, too_low(own, control->primary_limits)};
    }
    if (!paused_.why.empty())
        seen.core.start_again =
            "its replay is paused, since it has less than the primary: " + paused_.why;
}

}  // namespace repld::postgres
