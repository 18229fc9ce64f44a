#include "import/repmgr_plan.hpp"

#include <algorithm>
#include <limits>
#include <set>

#include <spdlog/fmt/fmt.h>

#include "config/problem.hpp"
#include "core/settings.hpp"
#include "core/strings.hpp"
#include "core/units.hpp"
#include "import/commit_mode.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::import {
namespace {

error bad_cluster(std::string detail, std::string hint) {
    return {errc::configuration, "cannot import this repmgr cluster", std::move(detail),
            std::move(hint)};
}

constexpr const char* register_again =
    "Update repmgr.nodes with \"repmgr primary register --force\" or \"repmgr standby register "
    "--force\", then import again.";

result<repmgr_node> node_of_file(const repmgr_conf& conf) {
    repmgr_node node;
    const auto id = conf.integer("node_id", 1, std::numeric_limits<std::int32_t>::max());
    if (!id) return id.error();
    const auto priority = conf.integer("priority", 0, std::numeric_limits<std::int32_t>::max());
    if (!priority) return priority.error();
    std::string missing;
    for (const char* key : {"node_id", "node_name", "conninfo", "data_directory"})
        if (conf.text(key).empty())
            missing += fmt::format("{}{}: {}: missing, but required by repmgr",
                                   missing.empty() ? "" : "\n", conf.file(), key);
    if (!missing.empty())
        return error{errc::configuration, fmt::format("\"{}\" contains errors", conf.file()),
                     std::move(missing),
                     conf.of_version_3() ? of_repmgr_3
                                         : "Check that this is the repmgr.conf of a cluster node."};
    node.id = static_cast<int>(**id);
    node.name = conf.text("node_name");
    node.conninfo = conf.text("conninfo");
    if (conf.find("location") != nullptr) node.location = conf.text("location");
    node.priority = static_cast<int>(priority->value_or(100));
    return node;
}

result<void> check_table(const repmgr_node& local, const std::vector<repmgr_node>& nodes,
                         const repmgr_conf& conf) {
    const auto here = std::find_if(nodes.begin(), nodes.end(),
                                   [&](const auto& node) { return node.id == local.id; });
    if (here == nodes.end())
        return bad_cluster(complaint(*conf.find("node_id"),
                                     fmt::format("node {} is not in repmgr.nodes", local.id)),
                           "Use the repmgr.conf and the database of the same cluster.");
    if (here->name != local.name)
        return bad_cluster(complaint(*conf.find("node_name"),
                                     fmt::format("found \"{}\", but repmgr.nodes has \"{}\"",
                                                 local.name, here->name)),
                           register_again);
    std::string primaries;
    int count = 0;
    for (const auto& node : nodes) {
        if (node.role != repmgr_role::primary || !node.active) continue;
        primaries += (count++ == 0 ? "\"" : ", \"") + node.name + "\"";
    }
    if (count != 1)
        return bad_cluster(
            count == 0 ? "repmgr.nodes lists no active primary."
                       : fmt::format("repmgr.nodes lists several primaries: {}.", primaries),
            register_again);
    for (const auto& node : nodes) {
        if (!node.facts || node.role == repmgr_role::witness) continue;
        if (node.role == repmgr_role::primary && !node.active) continue;
        if (node.facts->in_recovery == (node.role == repmgr_role::primary))
            return bad_cluster(
                fmt::format("repmgr.nodes lists node \"{}\" as a {}, but its server is {}.",
                            node.name, to_string(node.role),
                            node.facts->in_recovery ? "a standby" : "writable"),
                register_again);
    }
    return {};
}

// repmgr leaves a primary that was replaced in its table, as an inactive one. It comes back as a
// standby of the active one.
std::vector<repmgr_node> with_one_primary(std::vector<repmgr_node> nodes) {
    const auto leads = std::find_if(nodes.begin(), nodes.end(), [](const auto& node) {
        return node.role == repmgr_role::primary && node.active;
    });
    for (auto& node : nodes) {
        if (node.role != repmgr_role::primary || node.active) continue;
        node.role = repmgr_role::standby;
        node.upstream = leads->id;
        node.former_primary = !node.facts || !node.facts->in_recovery;
    }
    return nodes;
}

std::vector<option_report> report_options(const repmgr_conf& conf,
                                          std::vector<std::string>& warnings) {
    std::vector<std::string_view> known;
    for (const auto& row : repmgr_options()) known.push_back(row.key);
    std::vector<option_report> list;
    std::size_t unknown = 0;
    for (auto& entry : conf.entries()) {
        const auto* row = find_option(entry.key);
        if (row != nullptr) {
            list.push_back(
                {std::move(entry), row->becomes, std::string(row->to), std::string(row->text)});
            continue;
        }
        if (++unknown > config::problems_max) continue;
        const auto near = config::nearest(to_lower(entry.key), known);
        warnings.push_back(complaint(
            entry, "repmgr has no such parameter" +
                       (near.empty() ? "" : fmt::format("; did you mean \"{}\"?", near))));
    }
    if (unknown > config::problems_max)
        warnings.push_back(fmt::format("{}: {} more parameters are unknown to repmgr", conf.file(),
                                       unknown - config::problems_max));
    return list;
}

void warn_of_servers(const std::vector<repmgr_node>& nodes, std::vector<std::string>& warnings) {
    int servers = 0;
    for (const auto& node : nodes) {
        const std::string& name = node.name;
        if (node.former_primary && node.facts)
            warnings.push_back(
                fmt::format("node \"{}\" was replaced as the primary but is still writable: stop "
                            "its PostgreSQL now, because writes to it will not reach the cluster",
                            name));
        else if (!node.active && !node.former_primary)
            warnings.push_back(fmt::format(
                "node \"{}\" is inactive in repmgr.nodes: fix that before it joins", name));
        if (node.role == repmgr_role::witness) continue;
        ++servers;
        if (!node.silence.empty())
            warnings.push_back(fmt::format(
                "node \"{}\" is unreachable ({}): assuming the same data directory as on this host",
                name, node.silence));
        if (!node.facts) continue;
        if (!node.facts->rewindable)
            warnings.push_back(
                fmt::format("node \"{}\" has neither data checksums nor wal_log_hints: after a "
                            "failover it must be re-cloned instead of rewound",
                            name));
        if (node.facts->version < 130000)
            warnings.push_back(fmt::format(
                "node \"{}\" runs an unsupported version: repld requires PostgreSQL 13 or later",
                name));
    }
    for (const auto& node : nodes)
        if (node.facts && node.role != repmgr_role::witness && node.facts->slots_free < servers - 1)
            warnings.push_back(
                fmt::format("node \"{}\" has {} free replication slots, but repld needs one for "
                            "each other server: drop unused slots or raise max_replication_slots",
                            node.name, std::max(0, node.facts->slots_free)));
    const bool witness = std::any_of(nodes.begin(), nodes.end(), [](const auto& node) {
        return node.role == repmgr_role::witness;
    });
    if (servers == 2 && !witness && nodes.size() > 1)
        warnings.push_back(
            "two servers without a witness have no majority when one of them fails, so there is no "
            "automatic failover: add a witness (\"replctl witness join\", no PostgreSQL needed)");
}

// Only files that repld itself accepts are printed.
// Which cluster-wide settings follow from repmgr.conf and from the primary.
std::string place(const conf_entry& entry) {
    return fmt::format("{}:{}", entry.file, entry.line);
}

result<chosen_setting> choose_failover(const repmgr_conf& conf) {
    const auto* entry = conf.find("failover");
    if (entry == nullptr)
        return chosen_setting{"failover", "manual",
                              "not set in repmgr.conf, and repmgr's default is manual; to change "
                              "it, run \"replctl cluster settings failover automatic\""};
    const std::string value = to_lower(entry->value);
    if (value != "automatic" && value != "manual")
        return error{errc::configuration, fmt::format("invalid value in \"{}\"", entry->file),
                     complaint(*entry, fmt::format("found \"{}\", expected automatic or manual",
                                                   entry->value))};
    return chosen_setting{"failover", value, "as in " + place(*entry)};
}

// repmgrd waits attempts times interval because a promotion beside a living primary is its danger.
// Under repld nobody is promoted while the primary's lease lasts, so that the wait is a choice
// between a quick failover and patience with the network. A chosen wait is kept, as far as a lease
// can be that long. repmgr's default of a minute is no choice.
result<std::vector<chosen_setting>> choose_lease(const repmgr_conf& conf) {
    const auto attempts = conf.integer("reconnect_attempts", 0, 1'000'000);
    if (!attempts) return attempts.error();
    const auto interval = conf.integer("reconnect_interval", 0, 1'000'000);
    if (!interval) return interval.error();
    const cluster_settings usual;
    const std::string default_lease = format_duration(usual.lease_duration);
    if (!*attempts && !*interval)
        return std::vector<chosen_setting>{
            {"lease_duration", default_lease,
             "repmgr.conf uses the default of 6 attempts every 10 s; repld's shorter default is "
             "safe, because no node is promoted before the primary's lease expires"}};
    const long long product = attempts->value_or(6) * interval->value_or(10);
    const long long seconds = std::clamp(product, 1LL, 60LL);
    const duration lease = std::chrono::seconds(seconds);
    std::string reason = fmt::format("reconnect_attempts {} times reconnect_interval {} s",
                                     attempts->value_or(6), interval->value_or(10));
    if (seconds != product) reason += ", limited to between 1 s and 60 s";
    if (lease > usual.lease_duration)
        reason += fmt::format(
            "; {} is equally safe and fails over faster, but any longer network outage then causes "
            "a failover",
            default_lease);
    std::vector<chosen_setting> list{{"lease_duration", format_duration(lease), reason}};
    if (lease < usual.lease_duration) {
        const auto sixth = std::chrono::duration_cast<std::chrono::milliseconds>(lease) / 6;
        list.push_back({"heartbeat_interval", format_duration(sixth),
                        "one sixth of the lease, as with the defaults"});
    }
    return list;
}

// Under repmgr a standby streams under its node name.
void keep_repmgr_commit_mode(move_plan& plan, const std::vector<repmgr_node>& nodes) {
    std::optional<std::string> list;
    std::vector<std::string> standbys;
    for (const auto& node : nodes) {
        if (node.role == repmgr_role::standby) standbys.push_back(node.name);
        if (node.role == repmgr_role::primary && node.facts)
            list = node.facts->synchronous_standby_names;
    }
    keep_commit_mode(plan, list, standbys);
}

std::optional<bool> repmgr_uses_tls(const repmgr_node& node) {
    const auto parsed = postgres::conninfo::parse(node.conninfo);
    return uses_tls(node.facts ? std::optional(node.facts->ssl) : std::nullopt,
                    parsed ? parsed->get("sslmode").value_or("") : "");
}

}  // namespace

result<std::vector<repmgr_node>> nodes_to_import(const repmgr_conf& conf,
                                                 const std::vector<repmgr_node>& nodes) {
    auto local = node_of_file(conf);
    if (!local) return local.error();
    if (nodes.empty()) return std::vector<repmgr_node>{std::move(*local)};
    if (const auto right = check_table(*local, nodes, conf); !right) return right.error();
    return with_one_primary(nodes);
}

result<move_plan> plan_move(const repmgr_conf& conf, const std::vector<repmgr_node>& nodes,
                            const config::conninfo_check& check,
                            const std::filesystem::path& directory) {
    const auto chosen = nodes_to_import(conf, nodes);
    if (!chosen) return chosen.error();
    move_plan plan;
    plan.options = report_options(conf, plan.warnings);
    auto settings = choose_settings(conf);
    if (!settings) return settings.error();
    plan.settings = std::move(*settings);
    keep_repmgr_commit_mode(plan, *chosen);
    std::set<std::string> names;
    for (const auto& node : *chosen) {
        auto file = make_host_file(conf, node, plan.warnings);
        if (!file) return file.error();
        if (const auto right = judge(*file, check); !right) return right.error();
        if (!names.insert(file->node).second)
            return bad_cluster(fmt::format("Two nodes would have the name \"{}\".", file->node),
                               "repld uses lower-case node names. Rename one of the nodes.");
        const bool local = conf.text("node_id") == std::to_string(node.id);
        file->former_primary = node.former_primary;
        file->uses_tls = repmgr_uses_tls(node);
        file->address = seen_address(node, *chosen, local);
        if (file->address.empty()) file->address = file->host;
        plan.files.push_back(std::move(*file));
    }
    warn_of_servers(*chosen, plan.warnings);
    plan.directory = directory;
    plan.steps = make_steps(conf, *chosen, plan);
    return plan;
}

result<std::vector<chosen_setting>> choose_settings(const repmgr_conf& conf) {
    std::vector<chosen_setting> list;
    auto failover = choose_failover(conf);
    if (!failover) return failover.error();
    list.push_back(std::move(*failover));
    auto lease = choose_lease(conf);
    if (!lease) return lease.error();
    list.insert(list.end(), lease->begin(), lease->end());
    const auto history = conf.boolean("monitoring_history");
    if (!history) return history.error();
    if (history->value_or(false))
        list.push_back({"history", "on", "as in " + place(*conf.find("monitoring_history"))});
    // They must be accepted by the cluster, each alone and all together.
    cluster_settings all;
    for (const auto& setting : list) {
        auto changed = with_setting(all, setting.key, setting.value);
        if (!changed) return changed.error();
        all = *changed;
    }
    if (const auto right = check_relations(all); !right) return right.error();
    return list;
}

}  // namespace repld::import
