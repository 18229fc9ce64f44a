// R35: both halves of salvage. On the server of a dead primary: the end of its WAL, and its bytes.
// On the candidate: those bytes in its own pg_wal, as its walreceiver would have written them.
#include <algorithm>
#include <csignal>

#include "postgres/server/server_state.hpp"
#include "postgres/server/wal_salvage.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration freeze_limit = 2s;
constexpr duration look_again = 1ms;
constexpr duration wake_again = 50ms;
// Part of the time, kept for recovery to replay the WAL that has come.
constexpr duration take_up_time = 200ms;
// A source that is silent for so long is given up, since clients wait.
constexpr duration answer_limit = 500ms;

}  // namespace

task<result<wal_position>> local_server::end_of_written_wal(duration limit) {
    const auto held = state_;
    if (held->primary_wal.timeline == 0)
        co_return error{errc::refused, "PostgreSQL was not seen as a primary"};
    std::function<result<wal_position>()> find =
        [directory = held->settings.data_directory, from = held->primary_wal,
         size = held->segment_size] { return find_end_of_wal(directory, from, size); };
    co_return co_await held->copying.run(std::move(find), limit);
}

task<result<std::string>> local_server::written_wal(wal_position from, lsn end, duration limit) {
    const auto held = state_;
    std::function<result<std::string>()> read = [directory = held->settings.data_directory, from,
                                                 end, size = held->segment_size] {
        return read_wal(directory, from, end, size);
    };
    co_return co_await held->copying.run(std::move(read), limit);
}

// Moves `at` on. Returns the reason if it ends before `target`.
task<std::string> local_server::state::fetch_wal(wal_position& at, wal_position target,
                                                 wal_giver give, boot_time deadline) {
    while (at < target) {
        if (passed(deadline)) co_return "it took too long";
        auto bytes = co_await give(at, std::min(until(deadline), answer_limit));
        if (!bytes) co_return bytes.error().message;
        // The source sends everything that it has, also beyond the target.
        bytes->resize(std::min<std::uint64_t>(bytes->size(), target.end.value - at.end.value));
        const std::uint64_t size = bytes->size();
        if (size == 0) co_return "the answer is wrong";
        std::function<result<void>()> write = [directory = settings.data_directory, at,
                                               held = std::move(*bytes), segment = segment_size] {
            return write_wal(directory, at, held, segment);
        };
        const auto done =
            co_await disk.run(std::move(write), std::max(until(deadline), take_up_time));
        if (!done) co_return done.error().message;
        at.end.value += size;
    }
    co_return std::string();
}

// The signal makes recovery read pg_wal again. Only WAL whose replay has begun is certain to be
// part of a promotion: if recovery still stands at the old end, the promotion could end there.
task<result<void>> local_server::state::take_up(wal_position before, boot_time deadline) {
    boot_time wake_at{};
    for (;;) {
        if (platform::boot_now() >= wake_at) {
            // At first recovery alone: every process that is signalled reads all configuration.
            const auto recovery = process::look_up(inside.startup());
            result<void> told;
            if (wake_at == boot_time{} && recovery && recovery->parent == last_postmaster.pid)
                told = signal_process(executor, {recovery->pid, recovery->start_ticks}, SIGHUP);
            else
                told = co_await signal(SIGHUP, until(deadline));
            if (!told) co_return told;
            wake_at = platform::boot_now() + wake_again;
        }
        auto rows =
            co_await statement_until("SELECT pg_last_wal_replay_lsn()::text AS replay", deadline);
        if (!rows) co_return std::move(rows).error();
        if (parse_lsn(rows->text(0, "replay")).value_or(lsn{}) > before.end)
            co_return result<void>{};
        if (passed(deadline)) co_return time_is_up("replay the salvaged WAL");
        co_await pause_for(look_again);
    }
}

task<result<salvage_report>> local_server::salvage(wal_position target, wal_giver give,
                                                   boot_time deadline) {
    const auto held = state_;
    const auto frozen = co_await freeze(freeze_limit);
    if (!frozen) co_return frozen.error();
    salvage_report report{*frozen, 0, {}};
    // It may have arrived before the walreceiver ended.
    if (*frozen >= target) co_return report;
    if (frozen->timeline != target.timeline) {
        report.missing = "this server is on timeline " + std::to_string(frozen->timeline);
        co_return report;
    }
    if (held->inside.startup_wait() == "RecoveryPause" ||
        held->inside.startup_wait() == "RecoveryApplyDelay") {
        report.missing = "replay is paused or delayed here";
        co_return report;
    }
    held->frozen_look.reset();
    wal_position at = *frozen;
    report.missing = co_await held->fetch_wal(at, target, std::move(give), deadline - take_up_time);
    if (at == *frozen) co_return report;

    // Counts the WAL that is found here, not the bytes that were sent.
    std::function<result<wal_position>()> find = [directory = held->settings.data_directory,
                                                  from = *frozen, size = held->segment_size] {
        return find_end_of_wal(directory, from, size);
    };
    const boot_time last = std::max(deadline, platform::boot_now() + take_up_time);
    const auto end = co_await held->disk.run(std::move(find), until(last));
    if (!end || !(*end > *frozen)) {
        report.missing = "the WAL that came is not valid";
        co_return report;
    }
    const auto taken = co_await held->take_up(*frozen, last);
    if (!taken) {
        report.missing = taken.error().message;
        co_return report;
    }
    held->inside.salvaged(*end);
    report.position = *end;
    report.bytes = end->end.value - frozen->end.value;
    co_return report;
}

}  // namespace repld::postgres
