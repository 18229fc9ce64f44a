#include "membership/settings.hpp"

#include "api/settings.hpp"
#include "core/placement.hpp"
#include "membership/attributes.hpp"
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

task<api::reply<api::settings_response>> run_settings(cluster_service& cluster,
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
    api::reply<api::settings_response> reply = std::move(changed);
    cluster_state next = *cluster.state();
    next.settings = *after;
    for (const placement_gap& gap : topology_gaps(next)) reply.notices.push_back(gap.text);
    co_return reply;
}

std::optional<error> check_supported(const cluster_service& cluster, const peer_service& peers,
                                     const api::settings_request& request) {
    if (request.key != "survive" || request.value != "location") return std::nullopt;
    constexpr const char* feature = "survive = location";
    if (auto why = check_all_upgraded(cluster, peers, feature)) return why;
    return check_absent_upgraded(cluster, peers, feature, false);
}

}  // namespace

void add_settings_command(command_table& table, cluster_service& cluster,
                          const peer_service& peers) {
    table.add<api::settings_request>(run_settings, std::ref(cluster));
    table.before_forwarding<api::settings_request>(check_supported, std::ref(cluster),
                                                   std::ref(peers));
}

}  // namespace repld
