// A promotion does not wait for reports: it ends the sessions that hold up replay.
#include <csignal>

#include "postgres/server/replay_conflicts.hpp"
#include "postgres/server/server_reload.hpp"
#include "postgres/server/server_state.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration ends_within = 200ms;
constexpr duration looks_within = 200ms;
constexpr duration look_whether_moved = 1ms;

}  // namespace

// One session at a time, the worst first: the others may not be in the way at all.
task<bool> local_server::state::end_conflict(boot_time deadline) {
    const auto rows = co_await statement_until(std::string(replay_conflicts_sql()), deadline);
    if (!rows || rows->empty()) co_return false;
    const auto pid = static_cast<pid_t>(rows->number(0, "pid").value_or(0));
    const auto now = process::look_up(pid);
    if (!now || now->parent != last_postmaster.pid) co_return true;
    note(note_level::warning,
         "the promotion ends " + describe_conflict(*rows, 0) + ", which holds replay up");
    static_cast<void>(signal_process(executor, {pid, now->start_ticks}, SIGTERM).has_value());
    if (const auto watch = process::process_watch::open(executor, pid, now->start_ticks))
        co_await until_dead(*watch, std::min(until(deadline), ends_within));
    // Recovery checks the session only once a second, and a signal wakes it earlier. Until it
    // sleeps again it still seems to wait, and the next session would be ended for nothing.
    const auto startup = process::look_up(inside.startup());
    if (!startup || startup->parent != last_postmaster.pid) co_return true;
    const auto before = rest_of(startup->pid);
    static_cast<void>(
        signal_process(executor, {startup->pid, startup->start_ticks}, SIGHUP).has_value());
    const boot_time latest = std::min(deadline, platform::boot_now() + looks_within);
    while (before && !passed(latest)) {
        co_await pause_for(look_whether_moved);
        const auto after = rest_of(startup->pid);
        if (!after || after->sleeps > before->sleeps) break;
    }
    co_return true;
}

}  // namespace repld::postgres
