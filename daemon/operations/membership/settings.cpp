#include "operations/membership/settings.hpp"

#include "api/settings.hpp"
#include "core/placement.hpp"
#include "core/release.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"

namespace repld {

namespace {

result<api::settings_response> show_settings(const cluster_settings& settings,
                                             const std::string& key) {
    api::settings_response shown;
    for (const setting_row& row : list_settings(settings))
        if (key.empty() || key == row.key)
            shown.settings.push_back({row.key, row.value, row.initial_value, row.meaning});
    if (!shown.settings.empty()) return shown;
    const auto unknown = with_setting(settings, key, "");
    return unknown ? error{errc::usage, "unknown setting"} : unknown.error();
}

setting_row find_setting(const cluster_settings& settings, const std::string& key) {
    for (const setting_row& row : list_settings(settings))
        if (row.key == key) return row;
    return {};
}

// The row as the request would leave it. Empty if it only reads, or is invalid.
setting_row requested_setting(const cluster_service& cluster,
                              const api::settings_request& request) {
    if (request.is_read_only() || cluster.state() == nullptr) return {};
    const auto after = with_setting(cluster.state()->settings, request.key, *request.value);
    return after ? find_setting(*after, request.key) : setting_row();
}

api::settings_response describe_change(const api::settings_request& request, std::string old_value,
                                       const std::string& value) {
    api::settings_response changed;
    changed.settings.push_back({request.key, value});
    changed.key = request.key;
    changed.old_value = std::move(old_value);
    changed.new_value = value;
    changed.dry_run = request.dry_run.value_or(false);
    return changed;
}

task<api::reply<api::settings_response>> run_settings(const node_services& node,
                                                      api::settings_request request) {
    cluster_service& cluster = node.cluster;
    const cluster_settings before = cluster.state()->settings;
    if (request.is_read_only()) co_return show_settings(before, request.key);
    const auto after = with_setting(before, request.key, *request.value);
    if (!after) co_return after.error();
    if (auto relations = check_relations(*after); !relations) co_return relations.error();
    if (!request.dry_run.value_or(false)) {
        change_settings change;
        change.changes = {{request.key, *request.value}};
        const auto done = co_await cluster.request(std::move(change), commit_limit);
        if (!done) co_return done.error();
        if (after->synchronous > before.synchronous) co_await await_synchronous_standbys(node);
    }
    api::reply<api::settings_response> reply = describe_change(
        request, find_setting(before, request.key).value, find_setting(*after, request.key).value);
    if (before.synchronous > 0 && after->synchronous == 0)
        reply.notices.emplace_back(
            "no standby confirms commits, so a failover can lose acknowledged commits");
    cluster_state next = *cluster.state();
    next.settings = *after;
    for (const placement_gap& gap : topology_gaps(next)) reply.notices.push_back(gap.text);
    co_return reply;
}

// Only the leader judges the members that it has not heard from. The node where the command was
// typed may have started after they went down.
std::optional<error> check_supported(const node_services& node,
                                     const api::settings_request& request) {
    const setting_row row = requested_setting(node.cluster, request);
    if (row.value == row.default_value) return std::nullopt;
    std::map<std::string, std::string> versions;
    for (const member& m : node.cluster.state()->members) {
        if (m.id == node.cluster.id() || m.leaving) continue;
        if (const node_status* last = node.peers.status(m.id))
            versions[m.name] = last->program_version;
        else if (node.cluster.leads())
            versions[m.name] = "";
    }
    return check_setting_known(row.key, versions);
}

}  // namespace

void add_settings_command(command_table& table, const node_services& node) {
    table.add<api::settings_request>(run_settings, node);
    table.before_forwarding<api::settings_request>(check_supported, node);
}

}  // namespace repld
