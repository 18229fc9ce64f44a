#include "schema/cleanup.hpp"

#include <utility>
#include <vector>

#include "schema/migrations.hpp"
#include "schema/session.hpp"

namespace repld::schema {

namespace {

struct table {
    const char* name;
    const char* time;
    const char* node;
};

constexpr table history{"repld.monitoring_history", "last_monitor_time", "standby_node_id"};
constexpr table event_table{"repld.events", "event_time", "node_id"};

task<result<std::uint64_t>> sweep(postgres::connection& on, table from, cleanup_wish wish,
                                  time_budget budget) {
    const std::string old = std::string(" FROM ") + from.name + " WHERE " + from.time +
                            " < pg_catalog.now() - pg_catalog.make_interval(secs => $1::float8) "
                            "AND ($2::integer IS NULL OR " +
                            from.node + " = $2::integer)";
    std::string statement = wish.dry_run ? "SELECT count(*) AS rows" + old
                                         : "WITH gone AS (DELETE" + old +
                                               " RETURNING 1) SELECT count(*) AS rows FROM gone";
    std::vector<std::optional<std::string>> parameters(2);
    parameters[0] = std::to_string(
        std::chrono::duration_cast<std::chrono::duration<double>>(wish.keep).count());
    if (wish.node) parameters[1] = std::to_string(*wish.node);
    const auto swept =
        co_await on.query(std::move(statement), std::move(parameters), budget.left());
    if (!swept) co_return swept.error();
    co_return static_cast<std::uint64_t>(swept->number(0, "rows").value_or(0));
}

}  // namespace

task<result<cleanup_report>> clean_up(std::string conninfo, cleanup_wish wish, duration limit) {
    const time_budget budget(limit);
    auto opened = co_await open_session(std::move(conninfo), std::string(), budget);
    if (!opened) co_return opened.error();
    const std::unique_ptr<postgres::connection> on = std::move(*opened);
    const auto schema = co_await look_at_schema(*on, budget);
    if (!schema) co_return schema.error();
    if (!schema->exists || schema->version == 0)
        co_return error{errc::refused, R"(metadata schema "repld" does not exist)"};
    const auto begun = co_await begin(*on, budget);
    if (!begun) co_return begun.error();
    cleanup_report report;
    const auto rows = co_await sweep(*on, history, wish, budget);
    if (!rows) co_return rows.error();
    report.history_rows = *rows;
    if (wish.events) {
        const auto told = co_await sweep(*on, event_table, wish, budget);
        if (!told) co_return told.error();
        report.event_rows = *told;
    }
    const auto committed = co_await on->query_simple("COMMIT", budget.left());
    if (!committed) co_return committed.error();
    co_return report;
}

}  // namespace repld::schema
