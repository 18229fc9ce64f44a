// repld.yaml of one host, from its data in repmgr.
#include <algorithm>
#include <array>
#include <iterator>

#include <spdlog/fmt/fmt.h>

#include "config/command_line.hpp"
#include "core/strings.hpp"
#include "import/repmgr_plan.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::import {
namespace {

constexpr int priority_max = 10'000;

// Where a person finds the connection string of a node.
std::string source_of(const repmgr_conf& conf, const repmgr_node& node) {
    const auto* entry = conf.find("conninfo");
    if (entry != nullptr && conf.text("node_name") == node.name && entry->value == node.conninfo)
        return fmt::format("{}:{}: conninfo", entry->file, entry->line);
    return fmt::format("repmgr.nodes, node \"{}\": conninfo", node.name);
}

struct address {
    std::string host{};
    postgres::conninfo conninfo{};
};

result<address> address_of(const repmgr_conf& conf, const repmgr_node& node,
                           std::vector<std::string>& warnings) {
    const auto wrong = [&](const std::string& what) {
        return error{errc::configuration,
                     fmt::format("could not determine the address of node \"{}\"", node.name),
                     source_of(conf, node) + ": " + what,
                     "The conninfo must specify the host at which other nodes reach the server."};
    };
    auto parsed = postgres::conninfo::parse(node.conninfo);
    if (!parsed)
        return wrong(parsed.error().message +
                     (parsed.error().detail.empty() ? "" : ": " + parsed.error().detail));
    std::string host = parsed->get("host").value_or(parsed->get("hostaddr").value_or(""));
    if (host.empty() || host.front() == '/' || host.front() == '@')
        return wrong(
            host.empty()
                ? "found no host, expected a name or an address"
                : fmt::format("found the socket directory \"{}\", expected a name or an address",
                              host));
    if (const auto comma = host.find(','); comma != std::string::npos) {
        warnings.push_back(
            fmt::format("{}: several hosts are listed; using the first", source_of(conf, node)));
        host.resize(comma);
        parsed->set("host", host);
        parsed->remove("hostaddr");
        if (const auto port = parsed->get("port"))
            parsed->set("port", port->substr(0, port->find(',')));
    }
    if (parsed->has("password") || parsed->has("passfile"))
        warnings.push_back(fmt::format(
            "{}: the password is not imported; repld's role gets its own", source_of(conf, node)));
    for (const char* key : {"user", "dbname", "password", "passfile", "connect_timeout",
                            "application_name", "fallback_application_name", "replication"})
        parsed->remove(key);
    parsed->set("user", "repld");
    parsed->set("dbname", "repld");
    const auto ssl = node.facts ? std::optional(node.facts->ssl) : std::nullopt;
    return address{host, with_default_security(std::move(*parsed), ssl)};
}

// Empty: the default, which repmgr also uses for a level that it does not know.
std::string log_level_of(const repmgr_conf& conf, std::vector<std::string>& warnings) {
    const std::string level = conf.text("log_level");
    const std::string word = to_lower(level);
    if (word == "debug" || word == "warning") return word;
    if (word == "info" || word == "notice" || word.empty()) return {};
    if (word == "err" || word == "error" || word == "alert" || word == "crit" || word == "emerg")
        return "error";
    warnings.push_back(
        complaint(*conf.find("log_level"),
                  fmt::format("repmgr has no level \"{}\"; using the default, \"info\"", level)));
    return {};
}

std::string postgres_part(const repmgr_conf& conf, const repmgr_node& node, const address& at,
                          std::vector<std::string>& warnings) {
    const bool local = conf.text("node_name") == node.name;
    std::string directory = conf.text("data_directory");
    if (node.facts && !node.facts->data_directory.empty()) {
        if (local && node.facts->data_directory != directory)
            warnings.push_back(complaint(
                *conf.find("data_directory"),
                fmt::format("found \"{}\", but the server reports \"{}\"; using the latter",
                            directory, node.facts->data_directory)));
        directory = node.facts->data_directory;
    }
    std::string text = "\npostgres:\n  data_directory: " + yaml_scalar(directory) + "\n";
    if (const std::string bin = conf.text("pg_bindir"); !bin.empty())
        text += "  bin_directory: " + yaml_scalar(bin) + "\n";
    text += "  # \"replctl cluster create\" creates this role and database.\n";
    text += "  conninfo: " + yaml_scalar(at.conninfo.to_string()) + "\n";
    std::string service;
    for (const char* what : {"start", "stop", "restart", "reload"}) {
        const std::string command = conf.text(std::string("service_") + what + "_command");
        if (!command.empty())
            service += std::string("    ") + what + ": " + yaml_scalar(command) + "\n";
    }
    if (service.empty()) return text;
    return text + "  service:" +
           (local ? "" : "                 # as on node \"" + conf.text("node_name") + "\"") +
           "\n" + service;
}

// Section `hooks` of repld.yaml, from repmgr's event notifications.
struct event_names {
    std::string_view theirs;
    std::string_view ours;  // empty: there is none
};
constexpr event_names known_events[] = {
    {"cluster_created", "cluster_created"},
    {"primary_register", "cluster_created"},
    {"primary_unregister", "node_removed"},
    {"standby_register", "node_join"},
    {"standby_register_sync", "node_join"},
    {"standby_unregister", "node_removed"},
    {"witness_register", "node_join"},
    {"witness_unregister", "node_removed"},
    {"standby_promote", "promoted"},
    {"standby_follow", "standby_follow"},
    {"standby_switchover", "switchover, switchover_undone"},
    {"node_rejoin", "node_rejoin, rejoin_failed"},
    {"child_node_disconnect", "node_unreachable"},
    {"child_node_reconnect", "node_reachable"},
    {"cluster_cleanup", "cluster_cleanup"},
    {"repmgrd_failover_promote", "promoted"},
    {"repmgrd_failover_follow", "standby_follow"},
    {"repmgrd_failover_aborted", "not_a_candidate, election_deferred"},
    {"repmgrd_promote_error", "fence"},
    {"repmgrd_local_disconnect", "server_unknown"},
};

// Whether a shell would find more than words in the line.
bool needs_shell(std::string_view line) {
    char quote = 0;
    for (std::size_t i = 0; i < line.size(); ++i) {
        const char c = line[i];
        if (c == '\\' && quote != '\'') {
            ++i;
        } else if (c == quote) {
            quote = 0;
        } else if (quote == 0 && (c == '"' || c == '\'')) {
            quote = c;
        } else if (quote != '\'' && (c == '$' || c == '`')) {
            return true;
        } else if (quote == 0 && std::string_view("|&;<>()*?[{~#!").find(c) != line.npos) {
            return true;
        }
    }
    // "LANG=C command"
    return line.substr(0, line.find(' ')).find('=') != line.npos;
}

void add_names(std::string& list, std::string_view names) {
    if (list.find(names) == list.npos) list += (list.empty() ? "" : ", ") + std::string(names);
}

}  // namespace

result<host_file> make_host_file(const repmgr_conf& conf, const repmgr_node& node,
                                 std::vector<std::string>& warnings) {
    const auto at = address_of(conf, node, warnings);
    if (!at) return at.error();
    host_file file;
    file.id = node.id;
    file.node = nearest_name(node.name, true);
    file.host = at->host;
    file.role = node.role;
    file.file_name = file.node + ".repld.yaml";
    if (file.node != node.name)
        warnings.push_back(
            fmt::format("node \"{}\" is renamed to \"{}\": repld allows lower-case letters, "
                        "digits, \"_\" and \"-\"",
                        node.name, file.node));
    const std::string location = nearest_name(node.location, false);
    if (location != node.location)
        warnings.push_back(
            fmt::format("location \"{}\" of node \"{}\" is renamed to \"{}\": only letters, digits "
                        "and \"_-.\" are kept",
                        node.location, node.name, location));
    const int priority = std::min(node.priority, priority_max);
    if (priority != node.priority)
        warnings.push_back(fmt::format("priority {} of node \"{}\" is reduced to the maximum, {}",
                                       node.priority, node.name, priority));
    const bool witness = node.role == repmgr_role::witness;
    std::string& text = file.yaml;
    text = fmt::format(
        "# Configuration of node \"{}\". Install it on {} as /etc/repld/repld.yaml.\n"
        "# Generated by \"replctl import repmgr\" from {}.\n"
        "node:\n  id: {}\n  name: {}\n",
        file.node, file.host, conf.file(), node.id, yaml_scalar(file.node));
    if (witness) text += "  role: witness\n";
    text += "  location: " + yaml_scalar(location) + "\n";
    if (!witness) {
        text += "  priority: " + std::to_string(priority) + "\n";
        text += postgres_part(conf, node, *at, warnings);
    }
    text += peer_part(at->host);
    std::vector<std::string> of_conf;
    text += hooks_part(conf, of_conf);
    if (const std::string level = log_level_of(conf, of_conf); !level.empty())
        text += "\nlog:\n  level: " + level + "\n";
    // Said once, not for each host.
    if (conf.text("node_name") == node.name)
        warnings.insert(warnings.end(), of_conf.begin(), of_conf.end());
    return file;
}

std::string hooks_part(const repmgr_conf& conf, std::vector<std::string>& warnings) {
    const conf_entry* command = conf.find("event_notification_command");
    if (command == nullptr || command->value.empty()) return {};
    const bool by_shell = needs_shell(command->value);
    if (const auto judged = config::accept_hook(command->value, by_shell); !judged) {
        warnings.push_back(
            complaint(*command, fmt::format("not imported: {}", judged.error().message)));
        return {};
    }
    std::string wanted, unknown;
    std::string rest = conf.text("event_notifications");
    std::replace(rest.begin(), rest.end(), ',', ' ');
    for (std::size_t at = 0; (at = rest.find_first_not_of(' ', at)) != rest.npos;) {
        const auto end = std::min(rest.find(' ', at), rest.size());
        const std::string name = rest.substr(at, end - at);
        const auto* const found =
            std::find_if(std::begin(known_events), std::end(known_events),
                         [&](const event_names& e) { return e.theirs == name; });
        add_names(found == std::end(known_events) ? unknown : wanted,
                  found == std::end(known_events) ? std::string_view(name) : found->ours);
        at = end;
    }
    if (!unknown.empty())
        warnings.push_back(complaint(*conf.find("event_notifications"),
                                     fmt::format("repld has no such events: {}", unknown)));
    if (wanted.empty() && !unknown.empty()) return {};
    warnings.push_back(complaint(
        *command,
        "%e expands to repld's event names (docs/reference.md); update scripts that compare it"));
    std::string text = "\nhooks:\n  event: " + yaml_scalar(command->value) + "\n";
    if (!wanted.empty()) text += "  events: " + wanted + "\n";
    if (by_shell) text += "  shell: on\n";
    return text;
}

}  // namespace repld::import
