#include "server/unlogged_rows.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/parameters.hpp"
#include "async/disk_worker.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/unlogged_files.hpp"

namespace repld {

namespace {

constexpr duration unlogged_scan_limit = std::chrono::seconds(10);
constexpr duration unlogged_query_limit = std::chrono::seconds(2);
// After a crash the failover waits for this read of a cached file.
constexpr duration shutdown_state_limit = std::chrono::milliseconds(300);

// One statement that returns a row if any of the tables has one; empty: there are none.
constexpr const char* unlogged_probe_sql = R"(
SELECT coalesce('SELECT 1 WHERE ' ||
  string_agg(format('EXISTS (SELECT FROM ONLY %s)', oid::regclass), ' OR '), '') AS probe
FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r')";

task<bool> has_live_unlogged_rows(const node_services& node, std::string database) {
    const auto own = postgres::conninfo::parse(node.host.conninfo.own_session());
    if (!own) co_return true;
    std::string where = own->with("dbname", database).to_string();
    const auto session =
        co_await postgres::connection::open(std::move(where), unlogged_query_limit);
    if (!session) co_return true;
    const auto probe = co_await (*session)->query_simple(unlogged_probe_sql, unlogged_query_limit);
    if (!probe) co_return true;
    std::string sql = probe->text(0, "probe");
    if (sql.empty()) co_return false;
    const auto rows = co_await (*session)->query_simple(std::move(sql), unlogged_query_limit);
    co_return !rows || !rows->empty();
}

// Those of `databases` whose loss some standby has not accepted, or may not have.
task<std::set<std::string>> unaccepted_by_standbys(const node_services& node,
                                                   std::set<std::string> databases) {
    if (databases.empty() || node.cluster.state() == nullptr) co_return databases;
    const std::vector<member> members = node.cluster.state()->members;
    std::set<std::string> unaccepted;
    bool has_standby = false;
    const api::configuration_request request;
    for (const member& m : members) {
        if (m.role != node_role::data || m.id == node.cluster.id()) continue;
        has_standby = true;
        const auto reply = co_await node.peers.call(m.id, request, unlogged_query_limit);
        if (!reply) co_return databases;
        const std::vector<std::string> entries(reply->accepted.begin(), reply->accepted.end());
        for (const std::string& database : databases)
            if (!postgres::accepts_unlogged_loss(entries, database)) unaccepted.insert(database);
        if (unaccepted == databases) break;
    }
    co_return has_standby ? unaccepted : databases;
}

}  // namespace

task<std::set<std::string>> find_unlogged_rows(const node_services& node) {
    std::set<std::string> found;
    const std::vector<std::string> accepted = node.host.config.postgres->accept_differences;
    if (postgres::accepts_unlogged_loss(accepted)) co_return found;
    postgres::local_server& server = node.server->instance();
    auto scan = async::job(postgres::find_unlogged_pages, server.settings().data_directory);
    const auto oids = co_await server.read_disk(std::move(scan), unlogged_scan_limit);
    if (!oids) co_return node.peers.own_status().unlogged_rows;
    if (oids->empty()) co_return found;
    auto session =
        co_await postgres::connection::open(node.host.conninfo.own_session(), unlogged_query_limit);
    result<postgres::row_set> names = error{errc::unreachable, "no session"};
    std::string sql =
        fmt::format("SELECT datname FROM pg_database WHERE oid IN ({})", fmt::join(*oids, ","));
    if (session) names = co_await (*session)->query_simple(std::move(sql), unlogged_query_limit);
    if (!names) {
        for (const std::uint32_t oid : *oids) found.insert(fmt::format("with OID {}", oid));
        co_return co_await unaccepted_by_standbys(node, std::move(found));
    }
    for (std::size_t row = 0; row < names->size(); ++row) {
        const std::string database = names->text(row, "datname");
        if (postgres::accepts_unlogged_loss(accepted, database)) continue;
        const bool has_rows = co_await has_live_unlogged_rows(node, database);
        if (has_rows) found.insert(database);
    }
    co_return co_await unaccepted_by_standbys(node, std::move(found));
}

task<bool> unlogged_at_rest::has_rows() {
    const cluster_state* const state = cluster_.state();
    if (state == nullptr || state->leader != cluster_.id() || given_up_ != 0 ||
        postgres::accepts_unlogged_loss(host_.config.postgres->accept_differences))
        co_return false;
    const bool leads = cluster_.leads();
    const std::filesystem::path data = server_.settings().data_directory;
    const duration limit = leads ? shutdown_state_limit : unlogged_scan_limit;
    const auto is_clean =
        co_await server_.read_disk(async::job(postgres::was_shut_down_as_primary, data), limit);
    // In doubt a failover goes ahead, but a start as a standby waits.
    if (!is_clean) co_return has_pages_.value_or(!leads);
    if (!*is_clean) {
        has_pages_.reset();
        co_return false;
    }
    if (!has_pages_) {
        const auto found = co_await server_.read_disk(
            async::job(postgres::find_unlogged_pages, data), unlogged_scan_limit);
        if (!found) co_return found.error().code == errc::timed_out;
        has_pages_ = !found->empty();
    }
    co_return *has_pages_;
}

}  // namespace repld
