#include "server/inspect/reach.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "config/endpoint.hpp"
#include "logging/redact.hpp"
#include "node/services.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/channel_binding.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "schema/hba_lines.hpp"

namespace repld {

namespace {

constexpr std::string_view invalid_authorization = "28000";

api::probe_result failed_probe(const error& e) {
    const std::string text =
        e.detail.empty() ? e.message : fmt::format("{}: {}", e.message, e.detail);
    api::probe_result failed{false, logging::redact(text)};
    failed.refused_by_server =
        !postgres::sqlstate_of(e).empty() || e.kind == error_kind::out_of_resources;
    failed.wrong_password = postgres::is_wrong_password(e);
    if (failed.wrong_password && has_pgpassword()) failed.failure += " (PGPASSWORD is set)";
    failed.transient = postgres::is_not_up(e) || e.kind == error_kind::too_many_connections ||
                       e.kind == error_kind::out_of_resources;
    // A role that does not exist or may not log in gets the same SQLSTATE. Only a rejection by
    // pg_hba.conf names that file, in every language.
    failed.rejected_by_hba = postgres::sqlstate_of(e) == invalid_authorization &&
                             text.find("pg_hba.conf") != std::string::npos;
    return failed;
}

address_check leads_elsewhere(const server_identity& found, bool server_runs) {
    return {error{
        errc::refused, "postgres.conninfo does not point to this host's PostgreSQL",
        server_runs
            ? fmt::format("It connects to a different server, at {}.", found.address)
            : fmt::format(
                  "It connects to a server at {}, but PostgreSQL is not running on this host.",
                  found.address),
        "Use this host's own address, not that of a proxy, a virtual IP or another node."}};
}

}  // namespace

task<result<server_identity>> identify_server(std::string conninfo) {
    const boot_time deadline = platform::boot_now() + probe_limit;
    auto opened = co_await postgres::connection::open(std::move(conninfo), probe_limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query_simple(
        "SELECT extract(epoch FROM pg_catalog.pg_postmaster_start_time())::text || ' ' || "
        "system_identifier::text AS instance, system_identifier, current_setting('port') AS port, "
        "NOT pg_catalog.pg_is_in_recovery() AS writable, "
        "coalesce(pg_catalog.host(pg_catalog.inet_server_addr()), 'a local socket') || ', port ' "
        "|| current_setting('port') AS address FROM pg_catalog.pg_control_system()",
        deadline - platform::boot_now());
    if (!rows) co_return rows.error();
    co_return server_identity{rows->text(0, "instance"), rows->text(0, "address"),
                              rows->text(0, "system_identifier"), rows->text(0, "port"),
                              rows->flag(0, "writable")};
}

task<api::probe_result> probe_server(std::string conninfo, sql_kind kind,
                                     std::uint64_t system_identifier, duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto parsed = postgres::conninfo::parse(conninfo);
    if (!parsed) co_return failed_probe(parsed.error());
    // It would lead to libpq's default server.
    if (parsed->entries().empty())
        co_return api::probe_result{false, "the node has no usable connection string"};
    parsed->set("application_name", probe_application_name);
    if (kind == sql_kind::replication) {
        parsed->set("replication", "true");
        parsed->set("dbname", "replication");  // as a walreceiver does, for the password file
    }
    auto opened = co_await postgres::connection::open(parsed->to_string(), limit);
    if (!opened) {
        error why = opened.error();
        // libpq's own message names the server and quotes its reason.
        if (!postgres::sqlstate_of(why).empty() && !why.detail.empty())
            why.message = std::exchange(why.detail, {});
        co_return failed_probe(why);
    }
    std::string sql = kind == sql_kind::replication
                          ? "IDENTIFY_SYSTEM"
                          : "SELECT system_identifier::text AS systemid, extract(epoch FROM "
                            "pg_catalog.pg_postmaster_start_time())::text "
                            "AS started_at, pg_catalog.host(pg_catalog.inet_client_addr()) "
                            "AS client FROM pg_catalog.pg_control_system()";
    const auto rows =
        co_await (*opened)->query_simple(std::move(sql), deadline - platform::boot_now());
    if (!rows) co_return failed_probe(rows.error());
    const std::string theirs = rows->empty() ? std::string() : rows->text(0, "systemid");
    if (theirs == fmt::to_string(system_identifier))
        co_return api::probe_result{.ok = true,
                                    .started_at = rows->text(0, "started_at"),
                                    .client_address = rows->text(0, "client")};
    co_return api::probe_result{
        false,
        fmt::format("the server at that address belongs to another cluster (system identifier {})",
                    theirs)};
}

task<api::probe_result> probe_upstream(const host_service& host, const cluster_service& cluster,
                                       node_id id, sql_kind kind, std::string_view password) {
    auto conninfo = postgres::conninfo::parse(host.conninfo.upstream(id));
    if (!conninfo) co_return api::probe_result{false, conninfo.error().message};
    if (!password.empty()) conninfo->set("password", std::string(password));
    co_return co_await probe_server(conninfo->to_string(), kind,
                                    cluster.state()->data_identifier());
}

task<api::probe_result> probe_member(const node_services& node, member expected, bool joining) {
    auto found = co_await probe_server(node.host.conninfo.streaming(expected.conninfo),
                                       sql_kind::query, node.cluster.state()->data_identifier());
    if (!found.ok) co_return found;
    const auto started_at = [&node](node_id id) {
        if (id == node.cluster.id())
            return node.server != nullptr ? node.server->last().started_at : std::string();
        const node_status* const status = node.peers.status(id);
        return status != nullptr ? status->server_started_at : std::string();
    };
    if (started_at(expected.id) == found.started_at) co_return found;
    std::string other;
    for (const member& m : node.cluster.state()->members)
        if (m.id != expected.id && started_at(m.id) == found.started_at)
            other = fmt::format("the server of \"{}\"", m.name);
    if (other.empty() && !joining && expected.id != node.cluster.id() &&
        node.peers.is_linked(expected.id)) {
        // It may have been restarted since its last status.
        const bool answered = co_await node.peers.refresh_status(expected.id, probe_limit / 4);
        const std::string own = started_at(expected.id);
        if (answered && !own.empty() && own != found.started_at)
            other = "a server that is no member";
    }
    if (other.empty()) co_return found;
    co_return api::probe_result{
        .failure = fmt::format("the address of \"{}\" ({}) leads to {}", expected.name,
                               logging::redact(expected.conninfo), other),
        .other_server = true};
}

bool has_pgpassword() {
    const char* const value = std::getenv("PGPASSWORD");
    return value != nullptr && *value != '\0';
}

std::string pgpassword_hint(const std::string& node) {
    return fmt::format(
        "PGPASSWORD overrides repld's password file. Remove it from the environment of repld and "
        "PostgreSQL on {}, and restart both.",
        node);
}

std::optional<std::string> certificate_hint(const std::string& failure) {
    const auto mentions = [&](const char* text) {
        // outside text
        return failure.find(text) != std::string::npos;
    };
    if (mentions("server does not support SSL"))
        return "Set ssl = on for that server, or run \"replctl setup --tls\" on its host. To do "
               "without TLS, replace channel_binding with sslmode=prefer in its postgres.conninfo.";
    if (mentions("could not find digest"))
        return "That server's certificate rules out channel binding. Use one that is signed with "
               "RSA or ECDSA, or put sslmode=verify-full, sslrootcert and channel_binding=disable "
               "into its postgres.conninfo.";
    if (mentions("channel binding"))
        return "That server did not prove that it knows the password of repld's role. Check that "
               "the address is right, and that its rule in pg_hba.conf is \"hostssl\" with "
               "scram-sha-256. For another method, set channel_binding=disable in its "
               "postgres.conninfo.";
    if (!mentions("certificate")) return std::nullopt;
    return "Check sslcert, sslkey and sslrootcert in postgres.conninfo on both nodes, and restart "
           "repld after a change.";
}

std::string login_hint(const member& from, const member& to, const api::probe_result& failed) {
    const auto mentions = [&](const char* text) {
        // outside text
        return failed.failure.find(text) != std::string::npos;
    };
    if (failed.other_server)
        return fmt::format(
            "Set postgres.conninfo on {} to an address at which the other hosts reach "
            "its server, and restart repld there.",
            to.name);
    if (mentions("could not resolve host name"))
        return fmt::format("Repair name resolution on {}, or add that name to /etc/hosts there.",
                           from.name);
    if (mentions("PGPASSWORD")) return pgpassword_hint(from.name);
    if (auto hint = certificate_hint(failed.failure)) return *hint;
    if (mentions("no password supplied"))
        return fmt::format(
            "Add the role's password to ~/.pgpass on {}, with \"*\" as the database: replication "
            "looks for \"replication\" there. Or run \"replctl cluster password --generate\".",
            from.name);
    if (failed.wrong_password)
        return "The password of repld's role was changed or never reached this node. Run \"replctl "
               "cluster password --generate\" to set a new one on all nodes.";
    const auto parsed = postgres::conninfo::parse_foreign(to.conninfo);
    if (parsed && failed.rejected_by_hba) {
        const auto at = config::parse_endpoint(from.address);
        const std::string host =
            schema::refused_host(failed.failure, at ? at->host : std::string());
        const auto lines = schema::hba_lines(parsed->get("user").value_or("repld"),
                                             parsed->get("dbname").value_or("repld"), {host},
                                             postgres::requires_tls(*parsed));
        std::string entries = fmt::to_string(fmt::join(lines, "\" and \""));
        const auto both_blank = [](char a, char b) { return a == ' ' && b == ' '; };
        entries.erase(std::unique(entries.begin(), entries.end(), both_blank), entries.end());
        return fmt::format(
            "Add to pg_hba.conf of {}, above any line that rejects the connection, the two lines "
            "\"{}\". Then run \"replctl node service --action reload\" there.",
            to.name, entries);
    }
    if (failed.refused_by_server)
        return fmt::format(
            "PostgreSQL on {0} rejected the connection. Fix the quoted error there; \"replctl "
            "doctor\" checks the role and its privileges.",
            to.name);
    return fmt::format(
        "Check that PostgreSQL is running on {} and that listen_addresses and the firewall allow "
        "connections to \"{}\".",
        to.name, logging::redact(to.conninfo));
}

api::probe_result link_state(const peer_service& peers, node_id id) {
    for (const net::link_status& link : peers.links()) {
        if (link.peer != id) continue;
        if (link.up) return {true};
        if (!link.last_failure.empty()) return {false, link.last_failure};
    }
    return {false, "no connection"};
}

task<address_check> check_own_address(const host_service& host, std::string passfile,
                                      bool server_runs, bool binding) {
    auto advertised = postgres::conninfo::parse(host.config.postgres->conninfo);
    if (!advertised) co_return address_check{std::nullopt, advertised.error()};
    advertised = postgres::with_implied_tls(postgres::with_binding(*advertised, binding));
    if (!passfile.empty()) {
        advertised->remove("password");
        advertised->set("passfile", passfile);
    }
    const auto remote = co_await identify_server(advertised->to_string());
    if (!remote) co_return address_check{std::nullopt, remote.error()};
    if (!server_runs) co_return leads_elsewhere(*remote, server_runs);
    const auto local = co_await identify_server(host.conninfo.own_session());
    if (!local) co_return address_check{std::nullopt, local.error()};
    if (local->instance != remote->instance) co_return leads_elsewhere(*remote, server_runs);
    co_return address_check();
}

}  // namespace repld
