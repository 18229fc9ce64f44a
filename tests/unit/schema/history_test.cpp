// monitoring_history: rows with repmgr's columns, and old ones that go in small steps.
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "run_scenario.hpp"
#include "schema/metadata_writer.hpp"
#include "test_server.hpp"

using namespace repld;
using namespace repld::schema;
using namespace std::chrono_literals;

namespace {

constexpr auto patience = 5s;

snapshot one_standby() {
    history_row row;
    row.primary = 1;
    row.standby = 2;
    row.primary_end = lsn{0x3000148};
    row.standby_end = lsn{0x3000100};
    row.replication_lag = 72;
    row.apply_lag = 8;
    row.last_apply_age_seconds = 60.0;
    snapshot s;
    s.history.push_back(row);
    return s;
}

task<std::string> first_value(postgres::connection& on, std::string sql) {
    const auto answer = co_await on.query_simple(std::move(sql), patience);
    if (!answer) co_return "error: " + answer.error().message;
    co_return answer->at(0, std::size_t{0}).value_or("NULL");
}

task<void> rows_are_added(const testing::test_server& server) {
    metadata_writer writer({.conninfo = server.conninfo()});
    auto sql = co_await postgres::connection::open(server.conninfo(), patience);
    REQUIRE(sql);
    for (int i = 0; i < 2; ++i) {
        const auto written = co_await writer.write(1, one_standby(), patience);
        if (!written) FAIL(to_string(written.error()));
    }
    CHECK(co_await first_value(**sql, "SELECT count(*) FROM repld.monitoring_history") == "2");
    CHECK(
        co_await first_value(**sql,
                             "SELECT primary_node_id || ' ' || standby_node_id || ' ' || "
                             "(last_wal_primary_location = '0/3000148') || ' ' || "
                             "(last_wal_standby_location = '0/3000100') || ' ' || "
                             "replication_lag || ' ' || apply_lag FROM repld.monitoring_history") ==
        "1 2 true true 72 8");
    CHECK(co_await first_value(
              **sql, "SELECT last_monitor_time - last_apply_time FROM repld.monitoring_history") ==
          "00:01:00");

    // Nothing was replayed since its start: the time is not known, the row is there.
    snapshot fresh = one_standby();
    fresh.history[0].last_apply_age_seconds.reset();
    const auto written = co_await writer.write(1, fresh, patience);
    REQUIRE(written);
    CHECK(co_await first_value(**sql,
                               "SELECT count(*) FROM repld.monitoring_history "
                               "WHERE last_apply_time IS NULL") == "1");
}

task<void> old_rows_go_step_by_step(const testing::test_server& server) {
    metadata_writer writer({.conninfo = server.conninfo()});
    auto sql = co_await postgres::connection::open(server.conninfo(), patience);
    REQUIRE(sql);
    const std::string count = "SELECT count(*) FROM repld.monitoring_history";
    co_await first_value(**sql, "TRUNCATE repld.monitoring_history");
    co_await first_value(
        **sql,
        "INSERT INTO repld.monitoring_history SELECT 1, 2, now() - interval '2 days' + "
        "n * interval '1 s', NULL, '0/1', '0/1', 0, 0 FROM generate_series(1, 2500) n");
    snapshot kept;
    const auto forever = co_await writer.write(1, kept, patience);
    REQUIRE(forever);
    CHECK(co_await first_value(**sql, count) == "2500");

    kept = one_standby();
    kept.history_kept = 24h;
    for (const char* left : {"1501", "502", "3"}) {
        const auto written = co_await writer.write(1, kept, patience);
        if (!written) FAIL(to_string(written.error()));
        CHECK(co_await first_value(**sql, count) == left);
    }
    // All is gone that was to go: the next look is later than the next write.
    co_await first_value(**sql,
                         "UPDATE repld.monitoring_history SET last_monitor_time = '2020-01-01'");
    const auto written = co_await writer.write(1, kept, patience);
    REQUIRE(written);
    CHECK(co_await first_value(**sql, count) == "4");
}

// `cluster cleanup`, or a person, removes the same rows at the same time.
task<void> a_sweep_waits_for_nobody(const testing::test_server& server) {
    metadata_writer writer({.conninfo = server.conninfo()});
    auto sql = co_await postgres::connection::open(server.conninfo(), patience);
    REQUIRE(sql);
    co_await first_value(**sql,
                         "UPDATE repld.monitoring_history SET last_monitor_time = '2020-01-01'");
    co_await first_value(**sql, "BEGIN; DELETE FROM repld.monitoring_history");
    snapshot kept = one_standby();
    kept.history_kept = 24h;
    const auto written = co_await writer.write(1, kept, 2s);
    CHECK(written);
    co_await first_value(**sql, "COMMIT");
    CHECK(co_await first_value(**sql, "SELECT count(*) FROM repld.monitoring_history") == "1");
}

}  // namespace

TEST_CASE("history: rows are added with each write and removed when they are old") {
    SERVER_OR_SKIP(server);
    testing::run_scenario(rows_are_added(server));
    testing::run_scenario(old_rows_go_step_by_step(server));
    testing::run_scenario(a_sweep_waits_for_nobody(server));
}
