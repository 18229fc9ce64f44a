// `replctl cluster dsn`: connection strings with which applications find the primary or a standby.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "api/addresses.hpp"
#include "api/poolers.hpp"
#include "commands/commands.hpp"
#include "config/endpoint.hpp"
#include "core/quoting.hpp"
#include "core/settings.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::cli {
namespace {

struct server_address {
    std::string host;
    std::string port;
    bool operator==(const server_address&) const = default;
};

// An empty database or user is left out, and the driver's default counts.
struct client_target {
    std::vector<server_address> servers;  // at least one
    std::string database;
    std::string user;
};

enum class client_use {
    writes,
    reads,
    pooled,   // every pooler leads to the primary
    proxied,  // so does a proxy on the client's host, which also ends sessions to a lost server
};

struct client_string {
    const char* driver = "";
    std::string text;
};

// In seconds; docs/design/clients.md has the reason for each.
struct client_timeouts {
    std::int64_t connect = 0;  // for each host
    std::int64_t silence = 0;  // ends a session that makes no progress
};

// A driver cannot tell a dead host from a COPY that waits for a lock, and JDBC not even from a slow
// statement, so `silence` is generous. libpq accepts no connect_timeout below 2 s.
client_timeouts timeouts_for(const api::client_facts& facts, client_use use) {
    constexpr std::int64_t silence_min = 30;
    const auto whole_seconds = [](std::int64_t ms) { return (ms + 999) / 1000; };
    const std::int64_t lease = whole_seconds(facts.lease_ms);
    std::int64_t pause = 0;
    if (use == client_use::pooled)
        for (const api::pooler_address& each : facts.poolers)
            pause = std::max<std::int64_t>(pause, each.pause_limit.count());
    return {.connect = std::max<std::int64_t>(2, lease / 3),
            .silence =
                std::max(silence_min, whole_seconds(facts.degrade_delay_ms) + 2 * lease + pause)};
}

std::string joined(const std::vector<server_address>& servers, std::string server_address::*part) {
    std::string list;
    for (const auto& server : servers) list += (list.empty() ? "" : ",") + server.*part;
    return list;
}

// The keywords that libpq and pgx share.
postgres::conninfo keywords(const client_target& target, client_use use,
                            const client_timeouts& limits) {
    postgres::conninfo c;
    c.set("host", joined(target.servers, &server_address::host));
    const std::string& port = target.servers.front().port;
    const bool same = std::all_of(target.servers.begin(), target.servers.end(),
                                  [&](const auto& server) { return server.port == port; });
    c.set("port", same ? port : joined(target.servers, &server_address::port));
    if (!target.database.empty()) c.set("dbname", target.database);
    if (!target.user.empty()) c.set("user", target.user);
    if (use == client_use::writes) c.set("target_session_attrs", "read-write");
    if (use == client_use::reads) c.set("target_session_attrs", "prefer-standby");
    c.set("connect_timeout", std::to_string(limits.connect));
    return c;
}

std::string libpq_string(const client_target& target, client_use use,
                         const client_timeouts& limits) {
    auto c = keywords(target, use, limits);
    if (use == client_use::proxied) return c.to_string();
    c.set("keepalives_idle", "1");
    c.set("keepalives_interval", "1");
    // Linux accepts no more probes than 127.
    c.set("keepalives_count", std::to_string(std::min<std::int64_t>(limits.silence - 1, 127)));
    c.set("tcp_user_timeout", std::to_string(limits.silence * 1000));
    return c.to_string();
}

std::string url_servers(const client_target& target) {
    std::string servers;
    for (const auto& [host, port] : target.servers) {
        const bool ipv6 = host.find(':') != std::string::npos;
        servers += (servers.empty() ? "" : ",") + (ipv6 ? "[" + host + "]" : host) + ":" + port;
    }
    return servers;
}

std::string jdbc_string(const client_target& target, client_use use,
                        const client_timeouts& limits) {
    std::string url =
        "jdbc:postgresql://" + url_servers(target) + "/" + percent_encoded(target.database) + "?";
    if (!target.user.empty()) url += "user=" + percent_encoded(target.user) + "&";
    if (use == client_use::writes) url += "targetServerType=primary&";
    if (use == client_use::reads) url += "targetServerType=preferSecondary&";
    // loginTimeout is for all servers together, and the last one needs its time after silent ones.
    const auto all = static_cast<std::int64_t>(target.servers.size()) * limits.connect + 1;
    url += fmt::format("connectTimeout={}&loginTimeout={}", limits.connect, all);
    if (use != client_use::proxied) url += fmt::format("&socketTimeout={}", limits.silence);
    return url + "&tcpKeepAlive=true";
}

// One string for each driver, without a password.
std::vector<client_string> client_strings(const client_target& target, client_use use,
                                          const api::client_facts& facts) {
    const client_timeouts limits = timeouts_for(facts, use);
    const std::string libpq = libpq_string(target, use, limits);
    // PgBouncer before 1.21 cannot keep prepared statements with transaction pooling.
    const bool pooled =
        use == client_use::pooled || (use == client_use::proxied && !facts.poolers.empty());
    std::vector<client_string> strings{
        {"libpq", libpq},
        {"jdbc", jdbc_string(target, use, limits) + (pooled ? "&prepareThreshold=0" : "")},
        {"go", keywords(target, use, limits).to_string()},
        {"python", libpq}};
    // node-postgres takes only one host.
    if (use == client_use::proxied)
        strings.push_back(
            {"node", fmt::format("postgresql://{}{}{}/{}", percent_encoded(target.user),
                                 target.user.empty() ? "" : "@", url_servers(target),
                                 percent_encoded(target.database))});
    return strings;
}

// What a connection string cannot say. A pool must retry at least once a second.
std::vector<client_string> pool_settings(const api::client_facts& facts, bool proxied) {
    const client_timeouts limits = timeouts_for(facts, client_use::writes);
    std::string pgx = fmt::format("ConnectTimeout=10s Dialer.Timeout={}ms Dialer.KeepAlive=1s",
                                  limits.connect * 500);
    if (!proxied) pgx += fmt::format(" TCP_USER_TIMEOUT={}", limits.silence * 1000);
    return {{"hikaricp", "connectionTimeout=1000 validationTimeout=250"},
            {"psycopg_pool", "timeout=1 reconnect_timeout=1"},
            {"pg-pool", fmt::format("connectionTimeoutMillis={}", limits.connect * 1000)},
            {"pgxpool", pgx}};
}

struct dsn_options {
    std::string database;
    std::string user;
    std::string proxy;
    bool pools = false;
};

// Without the local daemon: the default timings, and no poolers.
api::client_facts ask_client_facts(const session& s) {
    const auto host = load_host_settings(s.config_file);
    if (host)
        if (const auto answer =
                ask_local(*host, to_request(api::client_facts_request()), {reading_limit}, {})) {
            auto facts = read_result<api::client_facts>(*answer);
            if (facts.lease_ms > 0) return facts;
        }
    s.out.warning("assuming default timeouts and no poolers: repld did not report the cluster's");
    const cluster_settings defaults;
    return {.lease_ms = defaults.lease_duration / std::chrono::milliseconds(1),
            .degrade_delay_ms = defaults.degrade_delay / std::chrono::milliseconds(1)};
}

// The nodes' addresses in the client network, by name. Empty if there is no such network, or
// without the local daemon.
api::client_addresses client_network(const session& s) {
    const auto host = load_host_settings(s.config_file);
    if (!host) return {};
    const auto answer =
        ask_local(*host, to_request(api::client_addresses_request()), {reading_limit}, {});
    return answer ? read_result<api::client_addresses>(*answer) : api::client_addresses();
}

// From the client network, or else from postgres.conninfo of each data node. Role, database and
// secrets in that are repld's own. `hosts` receives each host by the name of its node.
std::vector<server_address> addresses_in(const session& s, const api::cluster_report& report,
                                         std::map<std::string, std::string>& hosts) {
    const api::client_addresses clients = client_network(s);
    std::vector<server_address> found;
    for (const api::member_report& node : report.nodes) {
        const std::string text = node.conninfo.value_or("");
        if (text.empty()) continue;  // a witness
        const auto theirs = postgres::conninfo::parse(text);
        std::string host;
        if (theirs) host = theirs->get("host").value_or(theirs->get("hostaddr").value_or(""));
        const std::string& name = node.name;
        if (clients.contains(name) && clients.at(name))
            host = *clients.at(name);
        else if (clients.contains(name))
            s.out.warning(
                fmt::format("using the replication address of \"{}\": the node is unreachable or "
                            "does not listen on the client network",
                            name));
        // A conninfo with a service, a socket or two hosts does not fit into a list of servers.
        if (host.empty() || host.find_first_of("/@,") != std::string::npos) {
            s.out.warning(fmt::format(
                "skipping \"{}\": its postgres.conninfo does not specify exactly one host", name));
            continue;
        }
        hosts[name] = host;
        found.push_back({host, theirs->get("port").value_or("5432")});
    }
    return found;
}

// Several nodes may list one pooler, and several processes may share a port.
std::vector<server_address> pooler_addresses(const session& s, const api::client_facts& facts,
                                             const std::map<std::string, std::string>& hosts) {
    std::vector<server_address> found;
    for (const api::pooler_address& each : facts.poolers) {
        server_address address{each.host, each.port};
        if (address.host.empty() && hosts.contains(each.node)) address.host = hosts.at(each.node);
        if (!each.unusable.empty())
            s.out.warning(fmt::format("skipping a pooler of \"{}\": {}", each.node, each.unusable));
        else if (!address.host.empty() && std::ranges::count(found, address) == 0)
            found.push_back(std::move(address));
    }
    return found;
}

exit_code run_dsn(session& s, const dsn_options& options) {
    std::vector<server_address> proxy;
    if (!options.proxy.empty()) {
        const auto parsed = config::parse_endpoint(options.proxy);
        if (!parsed)
            return usage_error(
                s, {errc::usage, "--proxy expects host:port, for example 127.0.0.1:5000"});
        proxy.push_back({parsed->host, std::to_string(parsed->port)});
    }
    auto [code, answer] = ask(s, to_request(api::show_request()), {reading_limit});
    if (!answer) return code;
    std::map<std::string, std::string> hosts;
    const auto servers =
        proxy.empty()
            ? addresses_in(s, decode_printable<api::cluster_report>(answer->result), hosts)
            : proxy;
    if (servers.empty()) {
        s.out.fail({errc::refused, "the cluster has no server that clients can reach"});
        return exit_code::refused;
    }
    const api::client_facts facts = ask_client_facts(s);
    json strings = json::object();
    table rows({"use", "driver", "dsn"});
    std::string list;  // a wrapped string could not be copied
    const auto add = [&](const char* name, const std::vector<client_string>& texts) {
        for (const auto& [driver, text] : texts) {
            strings[name][driver] = text;
            rows.add({name, driver, text});
            list += fmt::format("{}, {}:\n  {}\n", name, driver, text);
        }
    };
    const client_target target{servers, options.database, options.user};
    if (proxy.empty()) {
        add("writes", client_strings(target, client_use::writes, facts));
        add("reads", client_strings(target, client_use::reads, facts));
        const client_target pooled{pooler_addresses(s, facts, hosts), options.database,
                                   options.user};
        if (!pooled.servers.empty())
            add("pooled", client_strings(pooled, client_use::pooled, facts));
    } else {
        add("writes", client_strings(target, client_use::proxied, facts));
    }
    if (options.pools) add("pools", pool_settings(facts, !proxy.empty()));
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(strings));
    } else if (s.out.format == output_format::as_table && !rows.fits(s.out.width)) {
        s.out.print(list);
    } else {
        s.out.print(rows);
    }
    if (proxy.empty() && s.out.format == output_format::as_table)
        s.out.notice(
            fmt::format("these timeouts also end a stalled COPY and a long JDBC statement. Use "
                        "--proxy for those, "
                        "for node-postgres, and for psycopg before 3.2.6{}",
                        options.pools ? "" : ". For connection pools, add --pools"));
    return exit_code::done;  // trouble in the cluster changes no string
}

}  // namespace

void add_cluster_dsn(CLI::App* group, command& chosen) {
    auto* app = add_command(
        group, "dsn", "Print connection strings for applications: libpq, JDBC, Go, Python, Node.",
        "replctl cluster dsn --dbname app --user app");
    auto options = std::make_shared<dsn_options>();
    app->add_option("--dbname", options->database, "database name to include")->type_name("NAME");
    app->add_option("--user", options->user, "user name to include")->type_name("NAME");
    app->add_option("--proxy", options->proxy, "address of HAProxy on the application's host")
        ->type_name("HOST:PORT");
    app->add_flag("--pools", options->pools, "also print the settings for connection pools");
    on_parsed(app, chosen, options, run_dsn);
}

}  // namespace repld::cli
