#include "postgres/server/server_inside.hpp"

#include "postgres/server/server_sql.hpp"

namespace repld::postgres {
namespace {

constexpr std::string_view sqlstate_wrong_state = "55000";

}  // namespace

// No file shows a promotion that recovery has taken up: `promote` is gone by then, and
// standby.signal stays until everything in pg_wal and in the archive is replayed. From that moment
// on pg_wal_replay_resume() refuses, in every version. It has no effect on a replay that is
// running. It is not called for a paused replay: taking up a promotion ends the pause. Errors:
// those of a statement.
task<result<bool>> inside_view::promotion_taken_up(boot_time deadline) {
    auto rows = co_await link_.statement_until(
        "SELECT pg_wal_replay_resume() WHERE NOT pg_is_wal_replay_paused()", deadline);
    if (rows) co_return false;
    // Or recovery is over.
    if (sqlstate_of(rows.error()) == sqlstate_wrong_state) co_return true;
    co_return std::move(rows).error();
}

task<result<observation>> inside_view::answer(boot_time deadline) {
    auto rows = co_await link_.statement_until(observe_sql(), deadline);
    if (!rows && sqlstate_of(rows.error()) == sqlstate_wrong_state)
        rows = co_await link_.statement_until(observe_sql(), deadline);
    if (!rows) co_return std::move(rows).error();
    auto read = read_answer(*rows);
    if (!read) co_return std::move(read).error();
    server_.config_file = read->config_file;
    startup_wait_ = read->standby.startup_wait;
    auto& seen = read->seen;
    server_.segment_size = seen.wal_segment_size;
    server_.primary_wal = {};
    if (!seen.in_recovery) {
        seen.core.position = server_.primary_wal = wal_position{seen.timeline, seen.wal_end};
        co_return std::move(seen);
    }
    remember(memory_, read->standby);
    // The wait event may be newer than the replay position beside it. Only a second look after the
    // wait event shows whether that position is the end.
    const bool restarted = !seen.receive.valid() && !memory_.end_reached;
    if (restarted && waits_for_wal(read->standby)) {
        const lsn before = seen.replay;
        rows = co_await link_.statement_until(observe_sql(), deadline);
        if (!rows) co_return std::move(rows).error();
        auto again = read_answer(*rows);
        if (!again) co_return std::move(again).error();
        remember(memory_, again->standby);
        const bool same = again->standby.startup == read->standby.startup;
        if (same && waits_for_wal(again->standby) && again->seen.replay == before)
            memory_.end_reached = true;
        *read = std::move(*again);
    }
    co_return std::move(read->seen);
}

}  // namespace repld::postgres
