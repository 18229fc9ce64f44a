#include "features/parameters/host_settings.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <string_view>

#include "config/endpoint.hpp"
#include "platform/parse_number.hpp"

namespace repld {

namespace {

enum class setting_topic { http, pooler_count, pooler_detail, backup, clone };

struct host_setting {
    std::string_view name;
    setting_topic topic;
    bool may_be_secret = false;
};

constexpr host_setting compared_host_settings[] = {
    {"http.listen", setting_topic::http},
    {"poolers", setting_topic::pooler_count},
    {"poolers.databases", setting_topic::pooler_detail},
    {"poolers.route_command", setting_topic::pooler_detail},
    {"postgres.backup.tool", setting_topic::backup},
    {"postgres.backup.name", setting_topic::backup},
    {"postgres.backup.options", setting_topic::backup, true},
    {"postgres.backup.list", setting_topic::backup, true},
    {"postgres.backup.restore", setting_topic::backup, true},
    {"postgres.backup.wal", setting_topic::backup, true},
    {"postgres.clone_command", setting_topic::clone, true},
};

std::string host_setting_value(const api::host_settings& settings, std::string_view name) {
    const auto found = settings.find(std::string(name));
    return found != settings.end() ? found->second : std::string();
}

bool is_reachable_from_other_hosts(const config::endpoint& listen) {
    return listen.host != "localhost" && listen.host != "::1" && !listen.host.starts_with("127.");
}

// False: the two are equivalent, since each host listens on an address of its own.
bool judge_http_address(api::difference& d) {
    const auto primary = config::parse_endpoint(d.primary_value);
    const auto standby = config::parse_endpoint(d.node_value);
    if (!primary) return true;
    const bool is_remote = is_reachable_from_other_hosts(*primary);
    d.hint = fmt::format(R"(Set "http: {{listen: {}:{}}}" in the standby's repld.yaml, and reload )"
                         "repld there.",
                         is_remote ? "0.0.0.0" : "127.0.0.1", primary->port);
    if (!standby || (is_remote && !is_reachable_from_other_hosts(*standby))) {
        d.is = api::difference::impact::blocking;
        d.consequence = "clients that rely on HTTP health checks would not find it";
    } else if (standby->port != primary->port) {
        d.is = api::difference::impact::warning;
        d.consequence = "HTTP health checks would need another port to find it";
    }
    return !d.consequence.empty() || is_remote != is_reachable_from_other_hosts(*standby);
}

// Empty: none. A standby may have more than the primary.
std::string_view consequence_of(const host_setting& setting, const api::difference& d) {
    if (d.primary_value.empty() && setting.topic != setting_topic::backup) return {};
    switch (setting.topic) {
        case setting_topic::pooler_count:
            if (d.node_value.empty()) return "clients of a pooler would find none managed there";
            if (platform::parse_number<unsigned>(d.node_value) <
                platform::parse_number<unsigned>(d.primary_value))
                return "fewer poolers would be managed there";
            break;
        case setting_topic::pooler_detail:
            if (d.node_value.empty()) return "its pooler might not follow the primary";
            if (d.node_value != "all") return "its pooler would be paused for other databases";
            break;
        case setting_topic::backup:
            if (setting.name == "postgres.backup.tool" && d.node_value.empty())
                return "a restore would find no backups";
            return "a restore might use other backups";
        case setting_topic::http:
        case setting_topic::clone: break;  // a clone from a member works as well
    }
    return {};
}

}  // namespace

api::host_settings host_settings_of(const config::host_config& config) {
    api::host_settings settings;
    if (config.http) settings["http.listen"] = config::to_string(config.http->listen);
    if (!config.poolers.empty()) {
        settings["poolers"] = std::to_string(config.poolers.size());
        std::set<std::string> databases;
        bool covers_all = false;
        for (const config::pooler_section& pooler : config.poolers) {
            databases.insert(pooler.databases.begin(), pooler.databases.end());
            covers_all = covers_all || pooler.databases.empty();
            // The command itself names each host's own files.
            if (!pooler.route_command.empty()) settings["poolers.route_command"] = "set";
        }
        settings["poolers.databases"] =
            covers_all ? "all" : fmt::to_string(fmt::join(databases, ", "));
    }
    const config::backup_section& backup = config.postgres->backup;
    if (backup.tool != config::backup_tool::none)
        settings.insert({{"postgres.backup.tool", config::to_string(backup.tool)},
                         {"postgres.backup.name", backup.name},
                         {"postgres.backup.options", backup.options},
                         {"postgres.backup.list", backup.list},
                         {"postgres.backup.restore", backup.restore},
                         {"postgres.backup.wal", backup.wal}});
    settings["postgres.clone_command"] = config.postgres->clone_command;
    std::erase_if(settings, [](const auto& each) { return each.second.empty(); });
    return settings;
}

std::vector<api::difference> compare_host_settings(
    const api::host_settings& primary, const api::host_settings& standby, bool hide_secrets,
    const std::function<bool(const std::string&, const std::string&)>& is_same) {
    // The details of a section matter only if both nodes have that section.
    const auto both_have = [&](const char* name) {
        return primary.contains(name) && standby.contains(name);
    };
    const std::string tool = host_setting_value(primary, "postgres.backup.tool");
    const bool has_same_tool = tool == host_setting_value(standby, "postgres.backup.tool");
    std::vector<api::difference> found;
    for (const host_setting& setting : compared_host_settings) {
        api::difference d{.node = {},
                          .kind = "repld.yaml",
                          .name = std::string(setting.name),
                          .primary_value = host_setting_value(primary, setting.name),
                          .node_value = host_setting_value(standby, setting.name)};
        const bool is_backup = setting.topic == setting_topic::backup;
        if ((setting.topic == setting_topic::pooler_detail && !both_have("poolers")) ||
            (is_backup && !has_same_tool && setting.name != "postgres.backup.tool"))
            continue;
        if (setting.topic == setting_topic::http) {
            if (d.primary_value == d.node_value || !judge_http_address(d)) continue;
        } else if (is_same(d.primary_value, d.node_value)) {
            continue;
        } else if (!is_backup || !tool.empty()) {
            d.consequence = consequence_of(setting, d);
            if (!d.consequence.empty()) d.is = api::difference::impact::warning;
            d.hint = "Copy the setting to the standby's repld.yaml, and restart repld there.";
        }
        for (std::string* value : {&d.primary_value, &d.node_value})
            if (value->empty())
                *value = "(not set)";
            else if (hide_secrets && setting.may_be_secret)
                *value = "(hidden)";
        found.push_back(std::move(d));
    }
    return found;
}

std::vector<std::string> host_setting_names() {
    std::vector<std::string> names;
    for (const host_setting& setting : compared_host_settings) names.emplace_back(setting.name);
    return names;
}

}  // namespace repld
