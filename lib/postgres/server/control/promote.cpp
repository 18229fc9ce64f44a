// R26: ends recovery, on the timeline that the register has assigned.
#include <spdlog/fmt/fmt.h>

#include <csignal>
#include <utility>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/observe/replay_conflicts.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/session/reload.hpp"
#include "process/proc_table.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

// A promotion that nothing blocks is often finished by then. The search costs more CPU than all
// other statements here, and recovery needs it.
constexpr duration between_conflicts = 30ms;
constexpr int summarizer_version = 170000;

// PostgreSQL forces its own removal of these files to disk.
result<void> remove_if_there(const std::filesystem::path& path) {
    std::error_code failed;
    if (!std::filesystem::exists(path, failed) && !failed) return {};
    return platform::remove_file_durably(path);
}

error took_another(timeline_id wanted, timeline_id taken) {
    return error{errc::needs_person,
                 fmt::format("PostgreSQL was promoted to timeline {}, not {}", taken, wanted),
                 "A placeholder history file is missing from pg_wal.",
                 "Stop this server; it must be rewound or re-cloned."};
}

constexpr duration ends_within = 200ms;
constexpr duration looks_within = 200ms;
constexpr duration look_whether_moved = 1ms;

// Time between the end of a command and the first sign that the server leaves recovery.
constexpr duration taken_up_within = 500ms;
// A command without effect by then may be waiting for input that will never come.
constexpr duration hangs_after = 3s;

struct promote_run {
    asio::cancellation_signal stop{};
    std::optional<result<void>> outcome{};
    boot_time ended{};
    bool helped = false;
};

// Ends the command of a promotion that fails or is given up.
struct stop_promote_run {
    explicit stop_promote_run(std::shared_ptr<promote_run> r) : run(std::move(r)) {}
    stop_promote_run(const stop_promote_run&) = delete;
    stop_promote_run& operator=(const stop_promote_run&) = delete;
    ~stop_promote_run() {
        if (run) run->stop.emit(asio::cancellation_type::terminal);
    }
    std::shared_ptr<promote_run> run;
};

}  // namespace

// Without a service command the promotion is triggered by file and signal, as pg_ctl does it.
// pg_promote() would need one more round trip and backend, and a lock or a full connection table
// could delay it.
task<result<void>> local_server::state::trigger_promotion(const observation& seen,
                                                          timeline_id wanted, boot_time deadline) {
    const timeline_id current = seen.timeline;
    std::optional<promotion_archive> archive;
    if (seen.archive_mode_is("on")) {
        const timeline_id known = settings.archived_history ? settings.archived_history() : 0;
        // A higher one belongs to another history, before a restore.
        archive = promotion_archive{
            {current, seen.wal_end}, seen.wal_segment_size, known <= current ? known : 0, wanted};
    }
    std::function<result<void>()> reserve = [directory = settings.data_directory, current, wanted,
                                             archive, owner = mark.owner()]() -> result<void> {
        // Before the server may write: writes on a server whose mark says standby count as
        // straying.
        if (owner)
            if (auto marked = mark_as_primary(directory, *owner); !marked) return marked;
        // A restore may have left it beside standby.signal, and it would outlive the promotion.
        if (auto gone = remove_if_there(directory / "recovery.signal"); !gone) return gone;
        if (auto reserved = reserve_timelines(directory, current, wanted); !reserved)
            return reserved;
        return archive ? prepare_archive(directory, *archive) : result<void>{};
    };
    auto reserved = co_await disk.run(std::move(reserve), until(deadline));
    if (!reserved || !settings.service.promote.empty()) co_return reserved;
    co_return co_await signal_promotion(deadline);
}

task<result<void>> local_server::state::signal_promotion(boot_time deadline) {
    // A separate job: it is skipped if this promotion was cancelled before its turn.
    auto written =
        co_await disk.run(async::job(put_promote, settings.data_directory), until(deadline));
    if (!written) co_return written;
    co_return co_await signal(SIGUSR1, until(deadline));
}

task<process_life> local_server::state::find_summarizer() {
    if (!may_summarize) co_return process_life();
    const auto sample = co_await sample_activity(*this);
    process_life found;
    if (sample)
        for (const process_activity& p : *sample)
            if (p.role == server_role::summarizer) found = {p.pid, p.start_ticks};
    co_return found;
}

task<result<void>> local_server::state::wait_until_writable(
    progress_deadline& deadline, std::function<task<result<void>>()> look) {
    std::optional<error> last;
    const boot_time begun = platform::boot_now();
    boot_time in_the_way = begun + between_conflicts;
    std::string replayed;
    const process_life summarizer = co_await find_summarizer();
    for (;;) {
        co_await deadline.poll();
        if (passed(deadline.at())) {
            const std::string stalled = fmt::format("Replay is stalled at {}.", replayed);
            co_return time_is_up("promote PostgreSQL", last ? last->message : stalled);
        }
        auto rows = co_await statement_until(
            "SELECT pg_is_in_recovery(), pg_last_wal_replay_lsn() AS replayed", deadline.at());
        if (rows && !rows->flag(0, "pg_is_in_recovery")) co_return result<void>{};
        if (rows) {
            const std::string before = std::exchange(replayed, rows->text(0, "replayed"));
            if (!before.empty() && before != replayed) {
                deadline.extend();
            } else if (passed(in_the_way)) {
                const bool found = co_await end_conflict(deadline.at());
                if (!found) in_the_way = platform::boot_now() + between_conflicts;
            }
        } else {
            last = rows.error();
            auto alive = co_await find(until(deadline.at()));
            if (alive && !alive->has_value())
                co_return error{errc::io, "PostgreSQL exited during promotion"};
            if (alive && is_shut_out()) {
                const observation seen = co_await outside.look(**alive, *last, deadline.at());
                if (seen.core.state == server_state::primary && !seen.promotion_under_way)
                    co_return result<void>{};
            }
        }
        // With archiving, the end of recovery waits for the summarizer (CleanupAfterArchiveRecovery
        // in xlog.c) and does not wake it from a sleep of up to 30 s. SIGUSR1 sets its latch.
        if (summarizer.pid != 0)
            static_cast<void>(signal_process(executor, summarizer, SIGUSR1).has_value());
        if (look)
            if (auto goes_on = co_await look(); !goes_on) co_return goes_on;
        co_await pause_for(replay_poll_interval(begun));
    }
}

// Nothing has come in since the freeze, so its last look still holds, unless somebody else has
// promoted the server meanwhile: one short question tells that.
task<observation> local_server::state::look_before_promotion(boot_time deadline) {
    const auto last = std::exchange(frozen_look, std::nullopt);
    const bool young = last && platform::boot_now() - last->second < frozen_look_counts;
    if (young && frozen == last_postmaster && lives(frozen)) {
        const auto rows = co_await statement_until("SELECT pg_is_in_recovery()", deadline);
        if (rows && rows->flag(0, "pg_is_in_recovery")) co_return last->first;
    }
    co_return co_await look(until(deadline));
}

task<result<promotion>> server_controller::promote(timeline_id timeline, boot_time deadline,
                                                   lsn reach) {
    const auto held = state_;
    observation seen = co_await held->look_before_promotion(deadline);
    if (seen.core.state != server_state::standby) {
        co_return not_a_standby("promote", seen);
    }
    if (seen.timeline == 0) {
        co_return error{errc::refused, "cannot promote PostgreSQL",
                        fmt::format("Its timeline is unknown: {}.", seen.core.position_unknown)};
    }
    if (timeline <= seen.timeline) {
        co_return error{errc::refused, fmt::format("cannot promote to timeline {}", timeline),
                        fmt::format("The server is on timeline {}.", seen.timeline)};
    }
    if (seen.replay_paused) {
        auto resumed = co_await held->statement_until("SELECT pg_wal_replay_resume()", deadline);
        if (!resumed) co_return std::move(resumed).error();
    }
    if (seen.replay < reach) {
        progress_deadline replaying(*held, server_work::promotion, until(deadline));
        wal_position replayed{seen.core.position ? seen.core.position->timeline : seen.timeline,
                              seen.replay};
        // Without a session, its position comes from reading the records.
        if (seen.by_files && seen.core.position) replayed = *seen.core.position;
        const auto reached = co_await held->await_replay(replayed, reach, replaying);
        if (!reached) co_return reached.error();
        replaying.extend();
        deadline = replaying.at();
    }
    held->promoting = held->last_postmaster;
    held->mark.begin_epoch();
    auto told = co_await held->trigger_promotion(seen, timeline, deadline);
    if (!told) co_return std::move(told).error();
    held->may_summarize = seen.server_version >= summarizer_version;
    progress_deadline moving(*held, server_work::promotion, until(deadline));
    result<void> writable{};
    if (held->settings.service.promote.empty())
        writable = co_await held->wait_until_writable(moving, nullptr);
    else
        writable = co_await held->promote_by_service(moving);
    if (!writable) co_return std::move(writable).error();
    moving.extend();
    deadline = moving.at();

    observation now;
    if (auto answered = co_await held->inside.answer(deadline))
        now = std::move(*answered);
    else if (held->is_shut_out())
        now = co_await held->look(until(deadline));
    else
        co_return std::move(answered).error();
    // Without a session the timeline is read from the WAL, which one look may not finish.
    while (now.timeline == 0 && !passed(deadline)) {
        co_await pause_for(between_conflicts);
        now = co_await held->look(until(deadline));
    }
    if (now.timeline < timeline) co_return took_another(timeline, now.timeline);
    timeline = now.timeline;
    std::function<result<wal_position>()> last = [directory = held->settings.data_directory,
                                                  timeline] {
        // A file that is left would turn the next backend crash into a demotion.
        auto removed = remove_if_there(directory / "standby.signal");
        if (!removed) return result<wal_position>(removed.error());
        return timeline_fork(directory, timeline);
    };
    auto fork = co_await held->disk.run(std::move(last), std::max<duration>(until(deadline), 1s));
    if (!fork) co_return std::move(fork).error();
    held->promoting = {};
    co_return promotion{timeline, fork->timeline, fork->end, now.wal_end};
}

// A promotion does not wait for reports: it ends the sessions that hold up replay.

// One session at a time, the worst first: the others may not be in the way at all.
task<bool> local_server::state::end_conflict(boot_time deadline) {
    const auto rows = co_await statement_until(std::string(replay_conflicts_sql()), deadline);
    if (!rows || rows->empty()) co_return false;
    const auto pid = static_cast<pid_t>(rows->number(0, "pid").value_or(0));
    const auto now = process::look_up(pid);
    if (!now || now->parent != last_postmaster.pid) co_return true;
    note(note_level::warning,
         fmt::format("terminating {}, which blocks replay, to complete the promotion",
                     describe_conflict(*rows, 0)));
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

// The command runs beside the wait. It may wait for the server, and the server may wait for
// sessions that wait_until_writable() ends. The command is ended if the promotion fails or is given
// up, and at the first deadline, so that it cannot promote the server later.
task<result<void>> local_server::state::promote_by_service(progress_deadline& deadline) {
    const auto under_way = std::make_shared<promote_run>();
    service_command what{"promote", settings.service.promote, "promote PostgreSQL", 0s};
    auto work = [](std::shared_ptr<state> held, std::shared_ptr<promote_run> of,
                   service_command command, duration limit) -> task<void> {
        auto outcome = co_await held->run_service(std::move(command), limit);
        if (!outcome) held->note(note_level::warning, to_string(outcome.error()));
        of->outcome = std::move(outcome);
        of->ended = platform::boot_now();
    };
    asio::co_spawn(executor, work(self(), under_way, std::move(what), until(deadline.at())),
                   asio::bind_cancellation_slot(under_way->stop.slot(),
                                                [under_way](const std::exception_ptr&) {}));
    stop_promote_run guard(under_way);
    // The exit code alone says nothing: the command may have told the server before it failed. If
    // it has not, repld promotes the server itself: a command that fails today must not leave the
    // cluster without a primary.
    const boot_time begun = platform::boot_now();
    std::function<task<result<void>>()> look = [this, under_way, &deadline,
                                                begun]() -> task<result<void>> {
        const auto& outcome = under_way->outcome;
        const boot_time due = outcome ? under_way->ended + taken_up_within : begun + hangs_after;
        if (under_way->helped || !passed(due)) co_return result<void>{};
        const auto told = co_await inside.promotion_taken_up(deadline.at());
        if (!told || *told) co_return result<void>{};
        under_way->helped = true;
        note(note_level::warning,
             "postgres.service.promote did not promote PostgreSQL; promoting it directly");
        co_return co_await signal_promotion(deadline.at());
    };
    auto writable = co_await wait_until_writable(deadline, std::move(look));
    if (writable) guard.run.reset();
    co_return writable;
}

}  // namespace repld::postgres
