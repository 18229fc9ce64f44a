#include "membership/settings.hpp"

#include "api/settings.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

result<api::settings_response> show_settings(const cluster_settings& settings,
                                             const std::string& key) {
    api::settings_response shown;
    for (const setting_row& row : list_settings(settings))
        if (key.empty() || key == row.key)
            shown.settings.push_back({row.key, row.value, row.default_value, row.meaning});
    if (!shown.settings.empty()) return shown;
    const auto unknown = with_setting(settings, key, "");
    return unknown ? error{errc::usage, "unknown setting"} : unknown.error();
}

std::string setting_text(const cluster_settings& settings, const std::string& key) {
    for (const setting_row& row : list_settings(settings))
        if (row.key == key) return row.value;
    return {};
}

task<result<api::settings_response>> run_settings(cluster_service& cluster,
                                                  api::settings_request request) {
    const cluster_settings before = cluster.state()->settings;
    if (request.is_read_only()) co_return show_settings(before, request.key);
    const auto after = with_setting(before, request.key, *request.value);
    if (!after) co_return after.error();
    if (auto relations = check_relations(*after); !relations) co_return relations.error();
    const bool dry_run = request.dry_run.value_or(false);
    if (!dry_run) {
        change_settings change;
        change.changes = {{request.key, *request.value}};
        const auto done = co_await cluster.request(std::move(change), commit_limit);
        if (!done) co_return done.error();
    }
    const std::string value = setting_text(*after, request.key);
    api::settings_response changed;
    changed.settings.push_back({request.key, value});
    changed.key = request.key;
    changed.old_value = setting_text(before, request.key);
    changed.new_value = value;
    changed.dry_run = dry_run;
    co_return changed;
}

}  // namespace

void add_settings_command(command_table& table, cluster_service& cluster) {
    table.add<api::settings_request>(run_settings, std::ref(cluster));
}

}  // namespace repld
