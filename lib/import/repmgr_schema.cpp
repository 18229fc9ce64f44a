#include "import/repmgr_schema.hpp"

#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld::import {
namespace {

constexpr const char* nodes_query =
    "SELECT node_id, upstream_node_id, active, node_name, type, location, priority, conninfo,"
    " slot_name FROM repmgr.nodes ORDER BY node_id";

// repmgr's own database first; its users may have chosen another.
constexpr const char* databases_query =
    "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate"
    " ORDER BY datname <> 'repmgr', datname LIMIT 100";

// pg_settings leaves out settings that the role may not read. current_setting() would fail.
constexpr const char* facts_query =
    "SELECT pg_is_in_recovery() AS in_recovery,"
    " (SELECT setting FROM pg_settings WHERE name = 'data_directory') AS data_directory,"
    " current_setting('synchronous_standby_names') AS synchronous_standby_names,"
    " (SELECT setting FROM pg_settings WHERE name = 'shared_preload_libraries') AS preload,"
    " (current_setting('wal_log_hints') = 'on' OR current_setting('data_checksums') = 'on')"
    " AS rewindable,"
    " current_setting('ssl') = 'on' AS ssl,"
    " current_setting('server_version_num') AS version,"
    " current_setting('max_replication_slots')::int"
    " - (SELECT count(*) FROM pg_replication_slots) AS slots_free,"
    // The control file of a new primary is behind until its first checkpoint.
    " greatest((SELECT timeline_id FROM pg_control_checkpoint()),"
    " CASE WHEN pg_is_in_recovery() THEN (SELECT received_tli FROM pg_stat_wal_receiver)"
    " ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END) AS timeline,"
    " (SELECT system_identifier FROM pg_control_system()) AS system_identifier,"
    " pg_postmaster_start_time()::text AS started,"
    " host(inet_server_addr()) AS address, host(inet_client_addr()) AS client";

std::optional<repmgr_role> role_of(const std::string& type) {
    if (type == "primary") return repmgr_role::primary;
    if (type == "standby") return repmgr_role::standby;
    if (type == "witness") return repmgr_role::witness;
    return std::nullopt;
}

result<repmgr_node> node_of(const postgres::row_set& rows, std::size_t row) {
    repmgr_node node;
    node.id = static_cast<int>(rows.number(row, "node_id").value_or(0));
    node.name = rows.text(row, "node_name");
    const std::string type = rows.text(row, "type");
    const auto role = role_of(type);
    if (!role)
        return error{
            errc::configuration, fmt::format("cannot import node \"{}\"", node.name),
            fmt::format("Its type in repmgr.nodes is \"{}\"; expected primary, standby or witness.",
                        type)};
    node.role = *role;
    if (const auto upstream = rows.number(row, "upstream_node_id"))
        node.upstream = static_cast<int>(*upstream);
    node.active = rows.flag(row, "active");
    node.location = rows.text(row, "location");
    node.priority = static_cast<int>(rows.number(row, "priority").value_or(100));
    node.conninfo = rows.text(row, "conninfo");
    node.slot_name = rows.text(row, "slot_name");
    return node;
}

server_facts facts_of(const postgres::row_set& rows) {
    server_facts facts;
    facts.data_directory = rows.text(0, "data_directory");
    facts.synchronous_standby_names = rows.text(0, "synchronous_standby_names");
    facts.shared_preload_libraries = rows.text(0, "preload");
    facts.in_recovery = rows.flag(0, "in_recovery");
    facts.rewindable = rows.flag(0, "rewindable");
    facts.ssl = rows.flag(0, "ssl");
    facts.version = static_cast<int>(rows.number(0, "version").value_or(0));
    facts.slots_free = static_cast<int>(rows.number(0, "slots_free").value_or(0));
    facts.timeline = static_cast<int>(rows.number(0, "timeline").value_or(0));
    facts.system_identifier =
        static_cast<std::uint64_t>(rows.number(0, "system_identifier").value_or(0));
    facts.started = rows.text(0, "started");
    facts.address = rows.text(0, "address");
    facts.client = rows.text(0, "client");
    return facts;
}

task<void> ask_server(repmgr_node& node, duration limit) {
    auto facts = co_await ask_server_of_repmgr(node.conninfo, limit);
    if (facts) {
        node.facts = std::move(*facts);
        co_return;
    }
    node.silence = facts.error().message;
    if (!facts.error().detail.empty()) node.silence += ": " + facts.error().detail;
}

task<result<std::vector<repmgr_node>>> read_table(std::string conninfo, duration limit) {
    auto opened = co_await postgres::connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query(nodes_query, {}, limit);
    if (!rows) {
        const std::string& state = rows.error().sqlstate;
        if (state == "42P01" || state == "42703" || state == "3F000")
            co_return error{
                errc::configuration,
                "the database has no repmgr.nodes table from repmgr 4.0 or later",
                rows.error().message,
                "Specify repmgr's database, for example --connection \"dbname=repmgr\"."};
        co_return rows.error();
    }
    std::vector<repmgr_node> nodes;
    for (std::size_t row = 0; row < rows->size(); ++row) {
        auto node = node_of(*rows, row);
        if (!node) co_return node.error();
        nodes.push_back(std::move(*node));
    }
    if (nodes.empty())
        co_return error{
            errc::configuration,
            "the table repmgr.nodes is empty",
            {},
            "Register the nodes with repmgr first, or import each host's file separately."};
    for (auto& node : nodes) co_await ask_server(node, limit);
    co_return nodes;
}

}  // namespace

task<result<server_facts>> ask_server_of_repmgr(std::string conninfo, duration limit) {
    auto opened = co_await postgres::connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query(facts_query, {}, limit);
    if (!rows) co_return rows.error();
    if (rows->empty()) co_return error{errc::protocol, "the query returned no rows"};
    co_return facts_of(*rows);
}

task<result<std::vector<repmgr_node>>> read_repmgr_nodes(std::string conninfo, duration limit) {
    auto nodes = co_await read_table(std::move(conninfo), limit);
    if (!nodes) co_return nodes;
    // A primary that was replaced still has the table of before: the new one's counts.
    const repmgr_node* newest = newest_primary(*nodes);
    if (newest == nullptr || newest->role == repmgr_role::primary) co_return nodes;
    std::string there = newest->conninfo;
    auto newer = co_await read_table(std::move(there), limit);
    if (newer) co_return newer;
    co_return nodes;
}

task<result<void>> may_lead_after_repmgr(std::string local_conninfo, std::vector<std::string> lost,
                                         duration limit) {
    const auto local = postgres::conninfo::parse(local_conninfo);
    if (!local) co_return local.error();
    auto opened = co_await postgres::connection::open(std::move(local_conninfo), limit);
    if (!opened) co_return opened.error();
    const auto databases = co_await (*opened)->query(databases_query, {}, limit);
    if (!databases) co_return databases.error();
    for (std::size_t row = 0; row < databases->size(); ++row) {
        const std::string there =
            local->with("dbname", databases->text(row, "datname")).to_string();
        std::string asked = there;
        auto inside = co_await postgres::connection::open(std::move(asked), limit);
        if (!inside) continue;
        const auto found = co_await (*inside)->query(
            "SELECT to_regclass('repmgr.nodes') IS NOT NULL AS found", {}, limit);
        if (!found || !found->flag(0, "found")) continue;
        asked = there;
        const auto own = co_await ask_server_of_repmgr(std::move(asked), limit);
        if (!own) co_return own.error();
        asked = there;
        const auto nodes = co_await read_repmgr_nodes(std::move(asked), limit);
        // A table of repmgr 3, or an empty one, says nothing of others.
        if (!nodes) continue;
        if (auto why = why_not_leader(*own, *nodes, lost)) co_return std::move(*why);
    }
    co_return result<void>{};
}

}  // namespace repld::import
