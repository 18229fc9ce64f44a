// What becomes of each of Patroni's settings.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "import/patroni_plan.hpp"

namespace repld::import {
namespace {

constexpr std::string_view no_store = "repld needs no store";
constexpr const char* no_counterpart = "repld has no counterpart";

// A key stands for everything below it. The first match counts.
constexpr auto patroni_rows = std::to_array<option_row>({
    {"name", fate::file, "node.name", "the name of the node"},
    {"scope", fate::setting, "cluster create --name", "the name of the cluster"},
    {"restapi.listen", fate::file, "http.listen", "health checks keep their port and paths"},
    {"restapi", fate::nothing, "", "repld's HTTP endpoint is read-only, without TLS or passwords"},
    {"tags.nofailover", fate::file, "node.priority", "0 is never promoted automatically"},
    {"tags.failover_priority", fate::file, "node.priority", "the order is kept"},
    {"tags.sync_priority", fate::setting, "node set synchronous", "see the steps"},
    {"tags.noloadbalance", fate::setting, "node set reads", "see the steps"},
    {"tags.nosync", fate::setting, "node set synchronous", "see the steps"},
    {"tags.replicatefrom", fate::setting, "standby follow --upstream", "see the steps"},
    {"tags.clonefrom", fate::nothing, "", "name the source of a clone with --from"},
    {"ttl", fate::setting, "lease_duration", "unless it is Patroni's default"},
    {"maximum_lag_on_failover", fate::setting, "max_lag", "unless it is Patroni's default"},
    {"synchronous_mode", fate::setting, "synchronous", "commits wait for any of the standbys"},
    {"synchronous_node_count", fate::setting, "synchronous", "the number of standbys to wait for"},
    {"synchronous_mode_strict", fate::setting, "strict", "commits block without a standby"},
    {"slots", fate::setting, "slot_failover", "every slot of the primary follows a failover"},
    {"loop_wait", fate::nothing, "", "heartbeat_interval is much shorter"},
    {"primary_start_timeout", fate::nothing, "", "a crashed primary is replaced; see on_crash"},
    {"master_start_timeout", fate::nothing, "", "a crashed primary is replaced; see on_crash"},
    {"failsafe_mode", fate::nothing, "", no_store},
    {"watchdog", fate::nothing, "", "repld-guard fences the server; see guard.watchdog"},
    {"postgresql.data_dir", fate::file, "postgres.data_directory", "the data stays in place"},
    {"postgresql.bin_dir", fate::file, "postgres.bin_directory", "the server's programs"},
    {"postgresql.connect_address", fate::file, "postgres.conninfo", "also peer.advertise"},
    {"postgresql.callbacks", fate::file, "hooks.promotion, hooks.demotion",
     "on_role_change, or else on_start and on_stop, run when the primary changes"},
    {"postgresql.pre_promote", fate::file, "hooks.before_promotion", "it can veto a promotion"},
    {"postgresql.recovery_conf", fate::file, "postgres.standby", "settings of a standby"},
    {"postgresql.use_pg_rewind", fate::setting, "rejoin", "how a diverged node returns"},
    {"postgresql.remove_data_directory_on_rewind_failure", fate::setting, "rejoin", "clone"},
    {"postgresql.remove_data_directory_on_diverged_timelines", fate::setting, "rejoin", "clone"},
    {"postgresql.parameters", fate::server, "",
     "they stay in postgresql.conf; change them with \"replctl cluster parameter\""},
    {"postgresql.listen", fate::server, "", "it stays in postgresql.conf"},
    {"postgresql.config_dir", fate::server, "", "the files stay there"},
    {"postgresql.pg_hba", fate::server, "", "the lines stay in pg_hba.conf"},
    {"postgresql.pg_ident", fate::server, "", "the lines stay in pg_ident.conf"},
    {"postgresql.authentication", fate::nothing, "", "repld has its own role and password"},
    {"postgresql.pgpass", fate::nothing, "", "repld has its own role and password"},
    {"postgresql.use_slots", fate::nothing, "", "repld always uses slots"},
    {"postgresql.create_replica_methods", fate::nothing, "", "see postgres.clone_command"},
    {"bootstrap", fate::nothing, "", "the cluster exists already"},
    {"namespace", fate::nothing, "", no_store},
    {"etcd", fate::nothing, "", no_store},
    {"etcd3", fate::nothing, "", no_store},
    {"consul", fate::nothing, "", no_store},
    {"zookeeper", fate::nothing, "", no_store},
    {"exhibitor", fate::nothing, "", no_store},
    {"kubernetes", fate::nothing, "", no_store},
    {"raft", fate::nothing, "", no_store},
    {"retry_timeout", fate::nothing, "", no_store},
    {"pause", fate::nothing, "", "Patroni's pause is not repld's"},
});

bool is_below(std::string_view path, std::string_view key) {
    return path.starts_with(key) && (path.size() == key.size() || path[key.size()] == '.');
}

bool is_dynamic_key(const std::string& path) {
    return path == "ttl" || path == "maximum_lag_on_failover" || path.starts_with("synchronous_") ||
           is_below(path, "slots");
}

// Why a value is not carried over, although its row is. Null: there is no such reason.
const char* why_dropped(const patroni_cluster& cluster, const patroni_member& m,
                        const std::string& path) {
    const std::string name = path.substr(path.rfind('.') + 1);
    if (is_dynamic_key(path)) return "Patroni ignores it in a local file";
    if (path == "tags.sync_priority" && !tags_of(m.conf).nosync)
        return "commits wait for whichever standbys confirm first";
    if (path == "tags.replicatefrom" &&
        (m.is_primary ||
         std::ranges::count(cluster.members, m.conf.text(path), &patroni_member::name) == 0))
        return "it is set on the primary, or names no member";
    if (is_below(path, "postgresql.callbacks") && name != "on_role_change" &&
        (m.conf.is_truthy("postgresql.callbacks.on_role_change") ||
         (name != "on_start" && name != "on_stop")))
        return "use hooks.event";
    if (is_below(path, "postgresql.recovery_conf") && name != "restore_command" &&
        name != "archive_cleanup_command" && name != "recovery_min_apply_delay")
        return no_counterpart;
    if (is_below(path, "postgresql.authentication.replication") && name != "username" &&
        name != "password" && name != "sslmode" && name != "sslrootcert" &&
        name != "channel_binding")
        return "add it to postgres.conninfo if repld's role needs it";
    return nullptr;
}

// The value of an unknown key is left out: it may be a secret.
option_report report_value(const std::string& path, const conf_entry& found, const char* dropped) {
    const auto* const row = std::ranges::find_if(
        patroni_rows, [&path](const option_row& each) { return is_below(path, each.key); });
    if (dropped != nullptr || row == patroni_rows.end())
        return {{path, "", found.file, found.line},
                fate::nothing,
                "",
                dropped != nullptr ? dropped : no_counterpart};
    return {{std::string(row->key), row->key == path ? found.value : "", found.file, found.line},
            row->becomes,
            std::string(row->to),
            std::string(row->text)};
}

}  // namespace

std::vector<option_report> report_patroni_options(const patroni_cluster& cluster) {
    std::vector<option_report> reports;
    std::map<std::pair<std::string, std::string>, std::set<std::string>>
        members;  // by key and text
    const auto add = [&](option_report report, const std::string& member) {
        std::set<std::string>& names = members[{report.entry.key, report.text}];
        if (names.empty()) reports.push_back(std::move(report));
        names.insert(member);
    };
    for (const patroni_member& m : cluster.members) {
        for (const auto& [path, found] : m.conf.entries())
            add(report_value(path, found, why_dropped(cluster, m, path)), m.name);
        for (const auto& [path, found] : cluster.dynamic.entries()) {
            if (is_below(path, "postgresql")) continue;  // part of each member's
            option_report report = report_value(path, found, nullptr);
            if (report.becomes != fate::nothing && !is_dynamic_key(path))
                report =
                    report_value(path, found, "Patroni ignores it in the dynamic configuration");
            add(std::move(report), m.name);
        }
    }
    for (option_report& report : reports)
        if (const auto& names = members[{report.entry.key, report.text}];
            names.size() < cluster.members.size())
            report.text += fmt::format(" (on {})", fmt::join(names, ", "));
    return reports;
}

}  // namespace repld::import
