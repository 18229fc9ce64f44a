#include "postgres/server/observe/slot_consumer.hpp"

#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"

namespace repld::postgres {

namespace {

constexpr duration look_pause = std::chrono::milliseconds(50);
constexpr duration consumer_answer_limit = std::chrono::seconds(2);

// Empty if no standby streams. The time is the standby's own, and is only compared with itself.
std::string last_answer_sql(const std::string& slot) {
    return "SELECT coalesce((SELECT s.active_pid || ' ' || coalesce(r.reply_time::text, '') FROM "
           "pg_catalog.pg_replication_slots s LEFT JOIN pg_catalog.pg_stat_replication r ON r.pid "
           "= s.active_pid WHERE s.active AND s.slot_name = " +
           quote_literal(slot) + "), '')";
}

// A commit is flushed and sent at once. This one waits for no standby.
constexpr const char* wal_sql =
    "SELECT pg_catalog.set_config('synchronous_commit', 'local', true) || "
    "pg_catalog.pg_logical_emit_message(true, 'repld', 'liveness probe')::text";

}  // namespace

task<result<slot_consumer>> ask_slot_consumer(local_server& server, std::string slot,
                                              duration limit) {
    const boot_time until = platform::boot_now() + limit;
    const auto before = co_await server.query_value(last_answer_sql(slot), consumer_answer_limit);
    if (!before) co_return before.error();
    if (before->empty()) co_return slot_consumer::none;
    const auto written = co_await server.query_value(wal_sql, consumer_answer_limit);
    if (!written) co_return written.error();
    asio::steady_timer pause(co_await asio::this_coro::executor);
    while (platform::boot_now() < until) {
        pause.expires_after(look_pause);
        co_await pause.async_wait(as_result);
        const auto now = co_await server.query_value(last_answer_sql(slot), consumer_answer_limit);
        if (!now) co_return now.error();
        if (now->empty()) co_return slot_consumer::none;
        if (*now != *before) co_return slot_consumer::lives;
    }
    co_return slot_consumer::silent;
}

task<result<void>> end_slot_consumer(local_server& server, std::string slot, duration limit) {
    const auto ended = co_await server.query_value(
        "SELECT count(pg_catalog.pg_terminate_backend(active_pid))::text FROM "
        "pg_catalog.pg_replication_slots WHERE active AND slot_name = " +
            quote_literal(slot),
        limit);
    if (!ended) co_return ended.error();
    co_return result<void>{};
}

}  // namespace repld::postgres
