// R54: replays the received WAL before a promotion. The received position counts bytes, but a
// promotion would take the first invalid record for the end, and could not be called back.
#include <spdlog/fmt/fmt.h>

#include <csignal>
#include <utility>

#include "async/disk_worker.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration replay_stalled = 30ms;
// Each wake-up makes recovery try the archive and pg_wal again.
constexpr int replay_wakeups = 4;
// If the WAL is valid all the same, recovery may only be short of CPU time.
constexpr int replay_wakeups_max = 300;
constexpr std::uint64_t scanned_per_second = 10U << 20U;

constexpr const char* replay_obstacle_sql = R"(
SELECT wait_event, (SELECT pg_wal_replay_resume()::text WHERE pg_is_wal_replay_paused())
FROM pg_catalog.pg_stat_get_activity(NULL) WHERE backend_type = 'startup')";

result<wal_position> end_of_valid_wal(const std::filesystem::path& directory, wal_position from,
                                      std::uint64_t segment_size) {
    const auto control = stored_control_of(directory);
    if (!control) return control.error();
    return find_end_of_history(directory, {control->timeline, from.end}, from.timeline,
                               segment_size);
}

error replay_falls_short(lsn valid, lsn target) {
    return {errc::corrupt,
            fmt::format("replay ends at {}, but this node had received WAL up to {}",
                        to_string(valid), to_string(target)),
            "", "", error_kind::data_damaged};
}

}  // namespace

// The end of the records that recovery would accept from `from` on.
task<result<lsn>> local_server::state::verify_unreplayed(wal_position from, lsn target,
                                                         boot_time deadline) {
    const std::chrono::seconds reading((target.value - from.end.value) / scanned_per_second);
    const auto end = co_await copying.run(
        async::job(end_of_valid_wal, settings.data_directory, from, segment_size),
        until(deadline) + reading);
    if (end) co_return end->end;
    if (end.error().code == errc::refused) co_return from.end;
    co_return end.error();
}

task<result<void>> local_server::state::await_replay(wal_position replayed, lsn target,
                                                     progress_deadline& deadline) {
    if (replayed.end >= target) co_return result<void>{};
    const boot_time begun = platform::boot_now();
    boot_time stalled_at = begun + replay_stalled;
    int wakeups = 0;
    for (;;) {
        const auto rows =
            co_await statement_until("SELECT pg_last_wal_replay_lsn() AS at", deadline.at());
        const lsn now = rows ? parse_lsn(rows->text(0, "at")).value_or(lsn{}) : replayed.end;
        if (now >= target) co_return result<void>{};
        if (std::exchange(replayed.end, now) != now) {
            deadline.extend();
            stalled_at = platform::boot_now() + replay_stalled;
            wakeups = 0;
        }
        co_await deadline.poll();
        if (!lives(last_postmaster)) co_return error{errc::io, "PostgreSQL exited during replay"};
        if (passed(deadline.at()))
            co_return time_is_up("promote PostgreSQL",
                                 fmt::format("Replay is stalled at {}.", to_string(now)));
        if (!passed(stalled_at)) {
            co_await pause_for(replay_poll_interval(begun));
            continue;
        }
        const std::string wait_event = co_await lift_replay_obstacle(deadline.at());
        if (is_out_of_wal(wait_event)) ++wakeups;
        // The promotion lifts a delay, which saves changing the setting and changing it back.
        const bool unobserved = wait_event == "RecoveryApplyDelay" || (!rows && is_shut_out());
        if (unobserved || (is_out_of_wal(wait_event) && wakeups == replay_wakeups)) {
            const auto valid = co_await verify_unreplayed(replayed, target, deadline.at());
            if (!valid) co_return valid.error();
            if (*valid < target && (unobserved || *valid <= now))
                co_return replay_falls_short(*valid, target);
            deadline.extend();
            if (unobserved) co_return result<void>{};
        }
        if (wakeups >= replay_wakeups_max) co_return replay_falls_short(now, target);
        bool ended_one = false;
        if (!wait_event.empty() && !is_out_of_wal(wait_event))
            ended_one = co_await end_conflict(deadline.at());
        stalled_at = platform::boot_now() + (ended_one ? duration::zero() : replay_stalled);
    }
}

// Ends a pause, and wakes recovery that has found no more WAL. Returns its wait event.
task<std::string> local_server::state::lift_replay_obstacle(boot_time deadline) {
    const auto rows = co_await statement_until(replay_obstacle_sql, deadline);
    if (!rows || rows->empty()) co_return std::string();
    const std::string wait_event = rows->text(0, "wait_event");
    const auto startup = process::look_up(inside.startup());
    if (is_out_of_wal(wait_event) && startup && startup->parent == last_postmaster.pid)
        static_cast<void>(
            signal_process(executor, {startup->pid, startup->start_ticks}, SIGHUP).has_value());
    co_return wait_event;
}

}  // namespace repld::postgres
