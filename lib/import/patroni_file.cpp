// repld.yaml of one host, from its effective configuration under Patroni.
#include <spdlog/fmt/fmt.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <set>

#include "core/strings.hpp"
#include "import/patroni_plan.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::import {
namespace {

// Joins the lines of a block scalar. A line break separates words for Patroni, but commands for a
// shell.
result<std::string> single_line(const conf_entry& command, bool for_shell) {
    const std::string text = command.value.substr(0, command.value.find_last_not_of(" \t\n") + 1);
    std::string line;
    char quote = 0;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (c == '\\' && quote != '\'' && i + 1 < text.size()) {
            if (text[++i] != '\n') line += {c, text[i]};
            continue;
        }
        if (c == '\n' && (quote != 0 || for_shell))
            return error{errc::configuration, "could not import Patroni's configuration",
                         complaint(command, "this command cannot be written on one line"),
                         "Move it into a script."};
        if (c == quote)
            quote = 0;
        else if (quote == 0 && (c == '"' || c == '\''))
            quote = c;
        line += quote == 0 && (c == '\n' || c == '\t') ? ' ' : c;
    }
    return line;
}

// The callbacks get the arguments that Patroni passed: action, role and scope.
result<void> add_hooks(YAML::Node& root, const patroni_conf& conf, int major_version) {
    constexpr int says_primary_since = 4;
    const char* const primary =
        major_version != 0 && major_version < says_primary_since ? "master" : "primary";
    const bool by_role = conf.is_truthy("postgresql.callbacks.on_role_change");
    struct hook {
        const char* name;
        std::string key;
        std::string arguments;
    };
    const auto callback = [&](const char* name, const char* otherwise, const char* role) {
        const char* const action = by_role ? "on_role_change" : otherwise;
        return hook{name, fmt::format("postgresql.callbacks.{}", action),
                    fmt::format(" {} {} {}", action, role, shell_text(conf.text("scope")))};
    };
    // on_stop gets the role that ends, on_role_change the one that begins.
    for (const hook& each : {callback("promotion", "on_start", primary),
                             callback("demotion", "on_stop", by_role ? "replica" : primary),
                             hook{"before_promotion", "postgresql.pre_promote", ""}}) {
        if (!conf.is_truthy(each.key)) continue;
        const auto line = single_line(conf.entry(each.key), false);
        if (!line) return line.error();
        std::string command;
        for (const char c : *line + each.arguments) command.append(c == '%' ? 2 : 1, c);
        root["hooks"][each.name] = command;
    }
    return {};
}

result<void> add_standby(YAML::Node& root, const patroni_conf& recovery) {
    if (const char* key = "recovery_min_apply_delay"; !recovery.text(key).empty()) {
        const auto number = recovery.number(key);
        root["postgres"]["standby"][key] =
            number ? fmt::format("{}ms", *number) : recovery.text(key);
    }
    for (const char* key : {"restore_command", "archive_cleanup_command"}) {
        const auto line = single_line(recovery.entry(key), true);
        if (!line) return line.error();
        if (!line->empty()) root["postgres"]["standby"][key] = *line;
    }
    return {};
}

// Multiplied, so that Patroni's default becomes repld's. If one does not fit, all go by rank.
std::int64_t priority_of(const patroni_cluster& cluster, const patroni_tags& own) {
    constexpr std::int64_t usual = 100;
    if (own.nofailover) return 0;
    std::set<std::int64_t> all;
    for (const patroni_member& m : cluster.members)
        if (const patroni_tags tags = tags_of(m.conf); !tags.nofailover)
            all.insert(tags.failover_priority);
    if (*all.begin() >= 1 && *all.rbegin() <= usual) return own.failover_priority * usual;
    return std::distance(all.begin(), all.upper_bound(own.failover_priority)) * usual;
}

std::string first_socket(const patroni_conf& conf) {
    const std::string all = conf.text("postgresql.parameters.unix_socket_directories");
    return std::string(trimmed(split_at(all, ',').front(), " \""));
}

YAML::Node postgres_section_of(const patroni_member& m, std::optional<bool> uses_tls) {
    YAML::Node section;
    section["data_directory"] = m.conf.text("postgresql.data_dir");
    if (const std::string bin = m.conf.text("postgresql.bin_dir"); !bin.empty())
        section["bin_directory"] = bin;
    postgres::conninfo remote;
    remote.set("host", m.host);
    remote.set("port", m.port);
    remote.set("user", "repld");
    remote.set("dbname", "repld");
    const patroni_conf login = m.conf.section("postgresql.authentication.replication");
    for (const char* key : {"sslmode", "sslrootcert", "channel_binding"})
        if (!login.text(key).empty()) remote.set(key, login.text(key));
    section["conninfo"] = with_default_security(remote, uses_tls).to_string();
    if (!custom_superuser(m.conf).empty() || has_relative_socket(m.conf))
        section["local_conninfo"] = local_conninfo_of(m.conf);
    return section;
}

}  // namespace

bool has_relative_socket(const patroni_conf& conf) {
    const std::string socket = first_socket(conf);
    return !socket.empty() && socket.front() != '/' && socket.front() != '@';
}

std::string custom_superuser(const patroni_conf& conf) {
    const std::string name = conf.text("postgresql.authentication.superuser.username");
    return name == "postgres" ? "" : name;
}

std::string local_conninfo_of(const patroni_conf& conf) {
    postgres::conninfo local;
    std::filesystem::path socket = first_socket(conf);
    if (has_relative_socket(conf)) socket = conf.text("postgresql.data_dir") / socket;
    if (!socket.empty()) local.set("host", socket.string());
    const std::string port = split_address(conf.text("postgresql.listen")).second;
    local.set("port", port.empty() ? "5432" : port);
    if (const std::string user = custom_superuser(conf); !user.empty()) local.set("user", user);
    local.set("dbname", "postgres");
    return local.to_string();
}

result<host_file> patroni_host_file(const patroni_cluster& cluster, const patroni_member& m,
                                    int id) {
    host_file file{id, nearest_name(m.name, true), m.host};
    file.address = m.seen_from.empty() ? m.host : m.seen_from;
    file.role = m.is_primary ? repmgr_role::primary : repmgr_role::standby;
    file.file_name = file.node + ".repld.yaml";
    const char* const ssl = "postgresql.parameters.ssl";
    file.uses_tls = uses_tls(m.conf.has(ssl) && !(m.is_primary && cluster.ssl)
                                 ? std::optional(m.conf.is_on(ssl))
                                 : cluster.ssl,
                             m.conf.text("postgresql.authentication.replication.sslmode"));
    YAML::Node root;
    root["node"]["id"] = id;
    root["node"]["name"] = file.node;
    root["node"]["priority"] = priority_of(cluster, tags_of(m.conf));
    root["postgres"] = postgres_section_of(m, file.uses_tls);
    // One member's delay must not spread to another.
    const patroni_conf known =
        m.has_own_file ? m.conf : patroni_conf().with_dynamic(cluster.dynamic);
    if (auto added = add_standby(root, known.section("postgresql.recovery_conf")); !added)
        return added.error();
    if (bracketed(m.host) != m.host) root["peer"]["listen"] = fmt::format("[::]:{}", peer_port);
    root["peer"]["advertise"] = fmt::format("{}:{}", bracketed(m.host), peer_port);
    if (auto [host, port] = split_address(m.conf.text("restapi.listen")); !port.empty()) {
        if (host.empty() || host == "*") host = "0.0.0.0";
        if (!m.has_own_file && !is_wildcard(host) && !host.starts_with("127.")) host = m.host;
        root["http"]["listen"] = fmt::format("{}:{}", bracketed(host), port);
    }
    if (auto added = add_hooks(root, m.conf, cluster.major_version); !added) return added.error();
    YAML::Emitter out;
    out << YAML::Comment(fmt::format(
        "Configuration of node \"{}\". Install it on {} as /etc/repld/repld.yaml.\n"
        "Generated by \"replctl import patroni\" from {}{}.",
        file.node, file.host, m.conf.path().string(), m.has_own_file ? "" : " of another node"));
    out << root;
    file.yaml = fmt::format("{}\n", out.c_str());
    return file;
}

}  // namespace repld::import
