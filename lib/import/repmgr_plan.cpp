#include "import/repmgr_plan.hpp"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <limits>
#include <set>

#include "config/problem.hpp"
#include "core/settings.hpp"
#include "core/units.hpp"

namespace repld::import {
namespace {

error bad_cluster(std::string detail, std::string hint) {
    return {errc::configuration, "this repmgr cluster cannot be imported as it is",
            std::move(detail), std::move(hint)};
}

constexpr const char* register_again =
    "Bring repmgr's table up to date (\"repmgr primary register --force\", \"repmgr standby "
    "register --force\"), then import again.";

result<repmgr_node> node_of_file(const repmgr_conf& conf) {
    repmgr_node node;
    const auto id = conf.integer("node_id", 1, std::numeric_limits<std::int32_t>::max());
    if (!id) return id.error();
    const auto priority = conf.integer("priority", 0, std::numeric_limits<std::int32_t>::max());
    if (!priority) return priority.error();
    std::string missing;
    for (const char* key : {"node_id", "node_name", "conninfo", "data_directory"})
        if (conf.text(key).empty())
            missing += (missing.empty() ? "" : "\n") + conf.file() + ": " + key +
                       ": missing, expected since repmgr requires it";
    if (!missing.empty())
        return error{errc::configuration, "\"" + conf.file() + "\" contains errors",
                     std::move(missing),
                     conf.of_version_3() ? of_repmgr_3
                                         : "Is this the repmgr.conf of a host of the cluster?"};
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
        return bad_cluster(complaint(*conf.find("node_id"), "node " + std::to_string(local.id) +
                                                                " is not in repmgr.nodes"),
                           "Give the repmgr.conf and the database of one and the same cluster.");
    if (here->name != local.name)
        return bad_cluster(
            complaint(*conf.find("node_name"),
                      "found \"" + local.name + "\", and repmgr.nodes has \"" + here->name + "\""),
            register_again);
    std::string primaries;
    int count = 0;
    for (const auto& node : nodes) {
        if (node.role != repmgr_role::primary || !node.active) continue;
        primaries += (count++ == 0 ? "\"" : ", \"") + node.name + "\"";
    }
    if (count != 1)
        return bad_cluster(count == 0 ? "repmgr.nodes names no active primary."
                                      : "repmgr.nodes names several primaries: " + primaries + ".",
                           register_again);
    for (const auto& node : nodes) {
        if (!node.facts || node.role == repmgr_role::witness) continue;
        if (node.role == repmgr_role::primary && !node.active) continue;
        if (node.facts->in_recovery == (node.role == repmgr_role::primary))
            return bad_cluster("repmgr.nodes calls node \"" + node.name + "\" a " +
                                   to_string(node.role) + ", and its server is " +
                                   (node.facts->in_recovery ? "a standby." : "writable."),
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
    for (auto& entry : conf.entries()) {
        const auto* row = find_option(entry.key);
        if (row != nullptr) {
            list.push_back(
                {std::move(entry), row->becomes, std::string(row->to), std::string(row->text)});
            continue;
        }
        const auto near = config::nearest(entry.key, known);
        warnings.push_back(complaint(
            entry, "repmgr has no such parameter" +
                       (near.empty() ? "" : "; did you mean \"" + std::string(near) + "\"?")));
    }
    return list;
}

void warn_of_servers(const std::vector<repmgr_node>& nodes, std::vector<std::string>& warnings) {
    int servers = 0;
    for (const auto& node : nodes) {
        const std::string name = "node \"" + node.name + "\"";
        if (node.former_primary && node.facts)
            warnings.push_back(
                name +
                " was replaced as the primary and is still writable: stop its "
                "PostgreSQL now, since the writes of clients there will be set aside");
        else if (!node.active && !node.former_primary)
            warnings.push_back(name + " is inactive in repmgr.nodes: settle that before it joins");
        if (node.role == repmgr_role::witness) continue;
        ++servers;
        if (!node.silence.empty())
            warnings.push_back(name + " did not answer (" + node.silence +
                               "): its data directory is taken to be the one of this host");
        if (!node.facts) continue;
        if (!node.facts->rewindable)
            warnings.push_back(name +
                               " has neither data checksums nor wal_log_hints: after a "
                               "failover it can be cloned, not rewound");
        if (node.facts->version < 130000)
            warnings.push_back(name + " runs a PostgreSQL before 13, which repld does not know");
    }
    for (const auto& node : nodes)
        if (node.facts && node.role != repmgr_role::witness && node.facts->slots_free < servers - 1)
            warnings.push_back("node \"" + node.name + "\" has room for " +
                               std::to_string(std::max(0, node.facts->slots_free)) +
                               " more replication slots, and repld needs one for each other "
                               "server: drop unused ones, or raise max_replication_slots");
    const bool witness = std::any_of(nodes.begin(), nodes.end(), [](const auto& node) {
        return node.role == repmgr_role::witness;
    });
    if (servers == 2 && !witness && nodes.size() > 1)
        warnings.push_back(
            "two servers without a witness have no majority when one of them fails, so there is no "
            "automatic failover: add a witness (\"replctl witness join\", no PostgreSQL needed)");
}

// Only files that repld itself accepts are printed.
result<void> judge(const host_file& file, const config::conninfo_check& check) {
    auto outcome = config::parse(file.yaml, check);
    if (outcome.problems.empty()) return {};
    error e = config::to_error(file.file_name, std::move(outcome.problems));
    e.message = "node \"" + file.node + "\" of repmgr cannot be a node of repld as it is";
    return e;
}

// Which cluster-wide settings follow from repmgr.conf and from the primary.
std::string place(const conf_entry& entry) {
    return entry.file + ":" + std::to_string(entry.line);
}

result<chosen_setting> choose_failover(const repmgr_conf& conf) {
    const auto* entry = conf.find("failover");
    if (entry == nullptr)
        return chosen_setting{"failover", "manual",
                              "repmgr.conf does not say, and repmgr's default is manual; \"replctl "
                              "cluster settings failover automatic\" whenever you like"};
    std::string value = entry->value;
    for (char& c : value) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    if (value != "automatic" && value != "manual")
        return error{
            errc::configuration, "invalid value in \"" + entry->file + "\"",
            complaint(*entry, "found \"" + entry->value + "\", expected automatic or manual")};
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
             "repmgr.conf keeps repmgr's 6 attempts every 10 s, a minute; nobody is promoted "
             "while the primary's lease lasts, so that repld's default is safe"}};
    const long long product = attempts->value_or(6) * interval->value_or(10);
    const long long seconds = std::clamp(product, 1LL, 60LL);
    const duration lease = std::chrono::seconds(seconds);
    std::string reason = "reconnect_attempts " + std::to_string(attempts->value_or(6)) +
                         " times reconnect_interval " + std::to_string(interval->value_or(10)) +
                         " s";
    if (seconds != product) reason += ", within the limits of 1 s and 60 s";
    if (lease > usual.lease_duration)
        reason += "; " + default_lease +
                  " is as safe and shortens a failover, but a silence of the network that is "
                  "longer then costs the primary its lease";
    std::vector<chosen_setting> list{{"lease_duration", format_duration(lease), reason}};
    if (lease < usual.lease_duration) {
        const auto sixth = std::chrono::duration_cast<std::chrono::milliseconds>(lease) / 6;
        list.push_back({"heartbeat_interval", format_duration(sixth),
                        "a sixth of the lease, the relation of the defaults"});
    }
    return list;
}

// The number of standbys that PostgreSQL's list waits for: "ANY 2 (a, b, c)", "FIRST 1 (a)", "2 (a,
// b)", "a, b" (one), "" (none). PostgreSQL has accepted the text, so that its form is known.
unsigned waited_for(std::string text) {
    const auto first = text.find_first_not_of(" \t\n\r");
    if (first == std::string::npos) return 0;
    text.erase(0, first);
    for (const std::string word : {"any", "first"}) {
        const bool starts = text.size() > word.size() &&
                            std::equal(word.begin(), word.end(), text.begin(), [](char a, char b) {
                                return a == std::tolower(static_cast<unsigned char>(b));
                            });
        const auto next = text.find_first_not_of(" \t\n\r", word.size());
        if (starts && next != std::string::npos && std::isdigit(text[next]) != 0)
            text.erase(0, next);
    }
    unsigned count = 0;
    const char* const end = text.data() + text.size();
    const auto [stop, code] = std::from_chars(text.data(), end, count);
    const bool listed = std::find(stop, end, '(') != end;
    return code == std::errc{} && listed ? count : 1;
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
                            const config::conninfo_check& check) {
    const auto chosen = nodes_to_import(conf, nodes);
    if (!chosen) return chosen.error();
    move_plan plan;
    plan.options = report_options(conf, plan.warnings);
    auto settings = choose_settings(conf, *chosen);
    if (!settings) return settings.error();
    plan.settings = std::move(*settings);
    std::set<std::string> names;
    for (const auto& node : *chosen) {
        auto file = make_host_file(conf, node, plan.warnings);
        if (!file) return file.error();
        if (const auto right = judge(*file, check); !right) return right.error();
        if (!names.insert(file->node).second)
            return bad_cluster("Two nodes would have the name \"" + file->node + "\".",
                               "Names under repld are in lower case: rename one of them.");
        const bool local = conf.text("node_id") == std::to_string(node.id);
        file->former_primary = node.former_primary;
        file->address = seen_address(node, *chosen, local);
        if (file->address.empty()) file->address = file->host;
        plan.files.push_back(std::move(*file));
    }
    warn_of_servers(*chosen, plan.warnings);
    plan.steps = make_steps(conf, *chosen, plan);
    return plan;
}

result<std::vector<chosen_setting>> choose_settings(const repmgr_conf& conf,
                                                    const std::vector<repmgr_node>& nodes) {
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
    for (const auto& node : nodes) {
        if (node.role != repmgr_role::primary || !node.facts) continue;
        const unsigned count = waited_for(node.facts->synchronous_standby_names);
        if (count > 0)
            list.push_back({"synchronous", std::to_string(count),
                            "the primary has synchronous_standby_names = '" +
                                node.facts->synchronous_standby_names +
                                "'; from now on repld writes that parameter"});
    }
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
