#include "features/slots/slot_sentry.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>

#include "async/delay.hpp"
#include "node/limits.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld {

namespace {

constexpr duration sentry_poll_interval = std::chrono::milliseconds(5);
// A promotion waits for this.
constexpr duration sentry_start_limit = std::chrono::seconds(1);

// pg_replication_slot_advance() acquires the slot before it rejects the position, and only an error
// that reaches the top level releases it (PostgresMain() in postgres.c). If a version does release
// it, the loop still ends each session of the consumer within milliseconds. COMMIT gives up the
// snapshot. A sentry on a standby is left from a promotion that never came.
constexpr const char* sentry_sql = R"(DO $sentry$
DECLARE
  begun timestamptz := clock_timestamp();
  holder int;
BEGIN
  LOOP
    SELECT active_pid INTO holder FROM pg_get_replication_slots()
    WHERE slot_name = {0} AND slot_type = 'logical' AND wal_status IS DISTINCT FROM 'lost';
    EXIT WHEN NOT FOUND OR (pg_is_in_recovery() AND clock_timestamp() > begun + '10 min');
    BEGIN
      IF holder = pg_backend_pid() THEN
        PERFORM pg_sleep(0.2);
      ELSE
        PERFORM pg_terminate_backend(holder), pg_sleep(0.002);
        PERFORM pg_replication_slot_advance({0}, '0/1');
      END IF;
    EXCEPTION WHEN OTHERS OR query_canceled THEN NULL;
    END;
    COMMIT;
  END LOOP;
END $sentry$)";

constexpr const char* sentries_sql = R"(
SELECT current_setting('max_connections') AS connections, application_name, slot_name
FROM (SELECT) one LEFT JOIN pg_stat_activity ON starts_with(application_name, 'repld_hold_')
  LEFT JOIN pg_replication_slots ON active_pid = pid)";

constexpr const char* evict_consumers_sql = R"(
SELECT pg_terminate_backend(pid) FROM pg_replication_slots JOIN pg_stat_activity ON pid = active_pid
WHERE slot_name = ANY ('{{{}}}') AND NOT starts_with(application_name, 'repld'))";

// A slot's name may be as long as an application_name.
std::string sentry_name(const std::string& slot) {
    return fmt::format("repld_hold_{:08x}", postgres::crc32c(slot));
}

slot_names sentry_column(const postgres::row_set& rows, const char* column) {
    slot_names values;
    for (std::size_t row = 0; row < rows.size(); ++row)
        if (rows.at(row, column)) values.insert(rows.text(row, column));
    return values;
}

task<result<void>> end_sentries(slot_session& session, std::string condition) {
    const std::string any_database;
    const std::string sql = fmt::format(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE "
        "starts_with(application_name, 'repld_hold_') AND application_name {}",
        condition);
    const boot_time deadline = platform::boot_now() + look_limit;
    for (;;) {
        const auto ended = co_await session.query(sql, any_database, look_limit);
        if (!ended) co_return ended.error();
        if (ended->empty()) co_return result<void>{};
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out, "a session that holds a slot has not ended"};
        co_await async::delay(sentry_poll_interval);
    }
}

}  // namespace

task<result<slot_names>> occupy_slots(slot_session& session, slot_names names) {
    slot_names occupied;
    if (names.empty()) co_return occupied;
    const std::string any_database;
    const std::string listing = sentries_sql;
    auto rows = co_await session.query(listing, any_database, look_limit);
    if (!rows) co_return rows.error();
    slot_names sentries = sentry_column(*rows, "application_name");
    // The application needs the rest.
    const auto most = static_cast<std::size_t>(rows->number(0, "connections").value_or(0) / 4);
    slot_names posted;
    for (const std::string& name : names) {
        if (sentries.contains(sentry_name(name)) || sentries.size() >= most) continue;
        std::string sql = fmt::format(sentry_sql, postgres::quote_literal(name));
        const auto sent = co_await run_detached(session.host(), sentry_name(name), std::move(sql));
        if (!sent) break;
        sentries.insert(sentry_name(name));
        posted.insert(name);
    }
    const std::string evict = fmt::format(evict_consumers_sql, fmt::join(names, ","));
    const auto evicted = co_await session.query(evict, any_database, look_limit);
    if (!evicted) co_return evicted.error();
    const boot_time deadline = platform::boot_now() + sentry_start_limit;
    while (!std::ranges::includes(sentry_column(*rows, "slot_name"), posted) &&
           platform::boot_now() < deadline) {
        co_await async::delay(sentry_poll_interval);
        rows = co_await session.query(listing, any_database, look_limit);
        if (!rows) co_return rows.error();
    }
    sentries = sentry_column(*rows, "application_name");
    for (const std::string& name : names)
        if (sentries.contains(sentry_name(name))) occupied.insert(name);
    co_return occupied;
}

task<result<void>> vacate_slot(slot_session& session, std::string name) {
    return end_sentries(session, fmt::format("= '{}'", sentry_name(name)));
}

task<result<void>> vacate_other_slots(slot_session& session, slot_names kept) {
    std::vector<std::string> sentries;
    for (const std::string& name : kept) sentries.push_back(sentry_name(name));
    return end_sentries(session, fmt::format("<> ALL ('{{{}}}')", fmt::join(sentries, ",")));
}

}  // namespace repld
