// R35: both halves of salvage. On a server that is down: the end of its WAL, and its bytes. On the
// candidate: those bytes in its own pg_wal, as its walreceiver would have written them.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <csignal>

#include "async/disk_worker.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

constexpr duration freeze_limit = std::chrono::seconds(2);
constexpr duration look_again = std::chrono::milliseconds(1);
constexpr duration wake_again = std::chrono::milliseconds(50);
// Recovery with such a backlog has yet to read the old end of WAL.
constexpr std::uint64_t beyond_read_ahead = std::uint64_t{2} << 20U;

// A link that broke in the middle of a piece gets the time to come back.
task<result<std::string>> fetch_piece(const wal_giver& give, wal_position from,
                                      duration stall_limit) {
    auto bytes = co_await give(from, stall_limit);
    const boot_time deadline = platform::boot_now() + stall_limit;
    while (!bytes && bytes.error().code == errc::unreachable && until(deadline) > 2 * wake_again) {
        co_await pause_for(wake_again);
        bytes = co_await give(from, until(deadline));
    }
    co_return bytes;
}

}  // namespace

task<result<wal_position>> local_server::end_of_written_wal(duration limit) {
    const auto held = state_;
    if (held->primary_wal.timeline == 0)
        co_return error{errc::refused, "PostgreSQL was not running as a primary"};
    co_return co_await held->copying.run(async::job(find_end_of_wal, held->settings.data_directory,
                                                    held->primary_wal, held->segment_size),
                                         limit);
}

task<result<std::string>> local_server::written_wal(wal_position from, lsn end, duration limit) {
    const auto held = state_;
    std::function<result<std::string>()> read = [data = held->settings.data_directory, from, end,
                                                 known =
                                                     held->segment_size]() -> result<std::string> {
        if (!from.end.valid()) return history_text(data, from.timeline);
        const std::uint64_t size = known != 0 ? known : stored_segment_size(data);
        if (size == 0) return error{errc::refused, "pg_wal has no segment"};
        return read_wal(data, from, end, size);
    };
    co_return co_await held->copying.run(std::move(read), limit);
}

// Moves `at` on. Returns the reason if it ends before `target`.
task<std::string> local_server::state::fetch_wal(wal_position& at, wal_position target,
                                                 const std::vector<timeline_switch>& history,
                                                 const wal_giver& give, duration stall_limit) {
    while (at < target) {
        at = next_to_read(at, history, target.timeline, segment_size);
        auto bytes = co_await fetch_piece(give, at, stall_limit);
        if (!bytes) co_return bytes.error().message;
        // The source sends everything that it has, also beyond the target.
        bytes->resize(std::min<std::uint64_t>(bytes->size(), target.end.value - at.end.value));
        const std::uint64_t size = bytes->size();
        if (size == 0) co_return "the source sent no data";
        const auto done = co_await disk.run(
            async::job(write_wal, settings.data_directory, at, std::move(*bytes), segment_size),
            stall_limit);
        if (!done) co_return done.error().message;
        at.end.value += size;
    }
    co_return std::string();
}

// The signal makes recovery read pg_wal again. Only WAL whose replay has begun is certain to be
// part of a promotion: if recovery still stands at the old end, the promotion could end there. A
// new timeline counts only once replay is on it, beyond its `fork`.
task<result<void>> local_server::state::take_up(lsn before, lsn fork, boot_time deadline) {
    const duration stall_limit = until(deadline);
    lsn replayed{};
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
        const lsn now = parse_lsn(rows->text(0, "replay")).value_or(lsn{});
        if (fork.valid() ? now > fork
                         : now > before || now.value + beyond_read_ahead < before.value)
            co_return result<void>{};
        if (std::exchange(replayed, now) != now) deadline = platform::boot_now() + stall_limit;
        if (passed(deadline)) co_return time_is_up("replay the salvaged WAL");
        co_await pause_for(look_again);
    }
}

task<result<salvage_report>> server_controller::salvage(wal_position target, wal_giver give,
                                                        duration stall_limit) {
    const auto held = state_;
    const auto frozen = co_await freeze(freeze_limit);
    if (!frozen) co_return frozen.error();
    salvage_report report{*frozen, 0, {}};
    // It may have arrived before the walreceiver ended.
    if (*frozen >= target) co_return report;
    if (held->inside.startup_wait() == "RecoveryPause" ||
        held->inside.startup_wait() == "RecoveryApplyDelay") {
        report.missing = "replay is paused or delayed on this server";
        co_return report;
    }
    const std::filesystem::path& data = held->settings.data_directory;
    const bool switches = frozen->timeline != target.timeline;
    result<std::string> text = std::string();
    if (switches) text = co_await fetch_piece(give, {target.timeline, lsn{}}, stall_limit);
    const auto history = text ? parse_history(*text, target.timeline) : text.error();
    const auto continues = [&](const timeline_switch& left) {
        return left.timeline == frozen->timeline && left.end >= frozen->end;
    };
    if (!history || (switches && std::ranges::none_of(*history, continues))) {
        report.missing = history ? fmt::format("timeline {} does not continue this server's WAL",
                                               target.timeline)
                                 : history.error().message;
        co_return report;
    }
    held->frozen_look.reset();
    wal_position at = *frozen;
    const boot_time begun = platform::boot_now();
    report.missing = co_await held->fetch_wal(at, target, *history, give, stall_limit);
    if (at == *frozen) co_return report;

    // Counts the WAL that is found here, not the bytes that were sent. Reading it again takes no
    // longer than fetching it did.
    const duration limit = platform::boot_now() - begun + stall_limit;
    const timeline_id newest = at == target ? target.timeline : frozen->timeline;
    const auto end = co_await held->disk.run(
        async::job(find_end_along, data, *frozen, *history, newest, held->segment_size), limit);
    const bool switched = switches && end && end->timeline == target.timeline;
    // Recovery must not aim at a timeline whose WAL has not arrived.
    auto settle =
        switched ? async::job(adopt_history, data, frozen->timeline, newest, *text)
                 : async::job(drop_unknown_timelines, data, frozen->timeline, held->segment_size);
    if (switches)
        if (const auto done = co_await held->disk.run(std::move(settle), limit); !done)
            co_return done.error();
    if (!end || !(*end > *frozen) || (!switched && end->timeline != frozen->timeline)) {
        if (report.missing.empty())
            report.missing = end ? "the received WAL is invalid"
                                 : "could not verify the received WAL: " + end.error().message;
        co_return report;
    }
    const lsn fork = switched ? history->back().end : lsn{};
    const auto taken = co_await held->take_up(
        frozen->end, fork, platform::boot_now() + stall_limit + held->settings.disk_allowance());
    // Recovery may change its timeline at any moment now, so the position is unknown.
    if (!taken && switched) co_return taken.error();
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
