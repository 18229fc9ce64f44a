// A report on a standby holds replay up (max_standby_streaming_delay); a promotion does not wait.
#include "held_process.hpp"

#include "postgres/server/observe/replay_conflicts.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

// Replay of `changes` will wait for the statement `hold`.
void promote_in_spite_of(const std::string& hold, const std::vector<std::string>& changes) {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->sql("ALTER SYSTEM SET max_standby_streaming_delay = -1");
    b->sql("SELECT pg_reload_conf()");
    a->sql("CREATE TABLE report AS SELECT generate_series(1, 1000) AS n");
    a->sql("VACUUM report");
    REQUIRE(b->wait_for("SELECT count(*) FROM pg_class WHERE relname = 'report'", "1"));
    pending_statement report(group.loop(), b->conninfo_as("report"), hold);
    REQUIRE(
        b->wait_for("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'report' "
                    "AND wait_event = 'PgSleep'",
                    "1"));
    for (const std::string& change : changes) a->sql(change);
    const std::string end = a->sql("SELECT pg_current_wal_flush_lsn()");
    REQUIRE(b->wait_for("SELECT pg_last_wal_receive_lsn() >= '" + end + "'", "t"));
    REQUIRE(
        b->wait_for("SELECT wait_event_type IS NOT NULL AND wait_event NOT LIKE 'RecoveryWal%' "
                    "FROM pg_stat_activity WHERE backend_type = 'startup'",
                    "t"));
    must(group.loop().run(b->server().freeze(5s)));
    const boot_time begun = platform::boot_now();
    must(group.loop().run(b->server().promote(2, begun + 10s)));
    WARN("promoted after " << since(begun).count() << " ms");
    CHECK(b->sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'report'") == "0");
}

}  // namespace

TEST_CASE("a promotion ends a report that holds a lock which replay wants") {
    promote_in_spite_of("SELECT count(*) FROM report; SELECT pg_sleep(60)", {"DROP TABLE report"});
}

TEST_CASE("a promotion ends a report that sees rows which replay removes") {
    promote_in_spite_of("SELECT count(*), pg_sleep(60) FROM pg_class",
                        {"DELETE FROM report", "VACUUM report"});
}

TEST_CASE("a promotion ends a cursor that rests on a page which replay cleans, and nobody else") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->sql("ALTER SYSTEM SET max_standby_streaming_delay = -1");
    b->sql("SELECT pg_reload_conf()");
    a->sql("CREATE TABLE report AS SELECT generate_series(1, 100) AS n");
    a->sql("CREATE TABLE other AS SELECT 1 AS n");
    // Rows that no snapshot sees: only the page itself is in the way.
    a->sql("BEGIN; INSERT INTO report SELECT generate_series(1, 100); ROLLBACK");
    const std::string created = a->sql("SELECT pg_current_wal_flush_lsn()");
    REQUIRE(b->wait_for("SELECT pg_last_wal_replay_lsn() >= '" + created + "'", "t"));
    pending_statement first(group.loop(), b->conninfo_as("innocent"),
                            "SELECT n, pg_sleep(60) FROM other");
    REQUIRE(
        b->wait_for("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'innocent' "
                    "AND wait_event = 'PgSleep'",
                    "1"));
    auto cursor = must(group.loop().run(open_client(b->conninfo_as("cursor"))));
    for (const char* step : {"BEGIN", "DECLARE c CURSOR FOR SELECT n FROM report", "FETCH c"})
        must(group.loop().run(cursor->query_simple(step, 5s)));
    a->sql("VACUUM report");
    REQUIRE(
        b->wait_for("SELECT wait_event IN ('BufferPin', 'BufferCleanup') "
                    "FROM pg_stat_activity WHERE backend_type = 'startup'",
                    "t"));
    const auto named =
        must(group.loop().run(must(group.loop().run(open_client(b->conninfo())))
                                  ->query(std::string(postgres::replay_conflicts_sql()), {}, 5s)));
    REQUIRE(named.size() > 0);
    CHECK(named.text(0, "application") == "cursor");

    must(group.loop().run(b->server().freeze(5s)));
    must(group.loop().run(b->server().promote(2, platform::boot_now() + 10s)));
    const std::string left = "SELECT count(*) FROM pg_stat_activity WHERE application_name = ";
    CHECK(b->sql(left + "'cursor'") == "0");
    CHECK(b->sql(left + "'innocent'") == "1");
}

TEST_CASE("a standby that does not stream reports the logged error, or the query in the way") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    const auto reports = [&](const std::string& text) {
        bool found = false;  // there is no reason to report while a walreceiver is connected
        return group.loop().run_until(
            [&] {
                return found = found || b->observe().core.reason.find(text) != std::string::npos;
            },
            60s);
    };
    b->sql("ALTER SYSTEM SET max_standby_streaming_delay = -1");
    // Walreceivers come and go so often that some are seen connected.
    b->sql("ALTER SYSTEM SET wal_retrieve_retry_interval = 10");
    must(group.loop().run(b->server().follow(a->conninfo_as("b"), "missing")));
    CHECK(reports(R"(replication slot "missing" does not exist)"));

    must(group.loop().run(b->server().follow(a->conninfo_as("b"), "")));
    REQUIRE(a->wait_for("SELECT state FROM pg_stat_replication", "streaming"));
    CHECK(b->observe().core.reason.empty());

    pending_statement report(group.loop(), b->conninfo_as("report"),
                             "SELECT count(*) FROM t; SELECT pg_sleep(120)");
    REQUIRE(b->wait_for("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1"));
    a->sql("TRUNCATE t");
    REQUIRE(b->wait_for("SELECT count(*) FROM pg_locks WHERE NOT granted", "1"));
    a->sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication");
    const std::string pid =
        b->sql("SELECT pid FROM pg_stat_activity WHERE application_name = 'report'");
    CHECK(reports("replay is blocked by a query in process " + pid + R"( ("report", running for)"));
}

TEST_CASE("a clean shutdown is not described as a crash") {
    test_group group;
    auto a = group.primary("a");
    const auto described = [&] { return group.loop().run(a->server().describe_exit(10s)); };
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 30s)));
    CHECK(described() == "PostgreSQL was shut down");
    a->start();
    must(group.loop().run(a->server().stop(postgres::stop_mode::immediate, 30s)));
    CHECK(described() == "PostgreSQL exited without a clean shutdown");
    a->start();
    a->kill_postmaster();
    CHECK(described() == "the postmaster exited unexpectedly");
}
