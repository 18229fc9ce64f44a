// The ways to stop the server: a fence, a planned stop, and the stop of a switchover.
#include "postgres/server/control/stop.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <csignal>
#include <tuple>

#include "async/disk_worker.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/control/archiver.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;
using asio::experimental::awaitable_operators::operator&&;
using asio::experimental::awaitable_operators::operator||;

// Time for SIGKILL beyond the deadline. It takes effect within milliseconds, and a fence that gives
// up has failed.
constexpr duration kill_time = 1s;
constexpr duration exits_look_again = 10ms;

// True: standby.signal was there since before the last look, so a server that was started after it
// is a standby.
result<bool> still_standby(const std::filesystem::path& data_directory, earlier_signal before) {
    std::error_code failed;
    const bool stood =
        before.put && std::filesystem::exists(data_directory / "standby.signal", failed);
    // Only a promotion removes it. Without one, and without `promote`, both are on disk as they
    // are.
    if (stood && !before.promoting &&
        !std::filesystem::exists(data_directory / "promote", failed) && !failed)
        return true;
    if (auto left = leave_as_standby(data_directory); !left) return std::move(left).error();
    return stood;
}

// The living processes that can be found without waiting for the data directory.
task<std::vector<server_process>> note_processes(async::disk_worker& looking,
                                                 std::filesystem::path directory,
                                                 std::vector<server_process> known,
                                                 duration limit) {
    auto all = co_await living_server_processes(looking, directory, limit);
    if (all) {
        for (const auto& p : *all) {
            const bool there = std::any_of(known.begin(), known.end(),
                                           [&](const server_process& k) { return k.pid == p.pid; });
            if (!there) known.push_back(p);
        }
    }
    co_return known;
}

process_life postmaster_among(const std::vector<server_process>& all) {
    for (const auto& p : all) {
        if (p.kind == server_process_kind::postmaster) return {p.pid, p.start_ticks};
    }
    return {};
}

// The shutdown checkpoint is written, and the standbys have it.
result<bool> is_shutdown_sent(const std::filesystem::path& directory, pid_t postmaster) {
    const auto control = stored_control_of(directory);
    if (!control) return control.error();
    return control->state == cluster_state_on_disk::shut_down &&
           !find_child(postmaster, server_role::walsender);
}

// A fast stop, then an immediate one. Neither waits for archive_command or interrupts it. True: no
// process lives any more.
task<bool> stop_in_order(server_base& server, process_life postmaster, boot_time begun,
                         duration time) {
    const auto& directory = server.settings.data_directory;
    const process_life archiver = co_await halt_archiver(server, time / 10);
    // A fast stop ends in a checkpoint. A slot keeps the WAL before the fork, which a rewind of
    // this server needs (rewind_slot.hpp).
    static_cast<void>(signal_process(server.executor, postmaster, SIGINT).has_value());
    const boot_time fast_by = begun + time * 2 / 5;
    while (runs_command(archiver)) {
        const auto sent = co_await server.looking.run(
            async::job(is_shutdown_sent, directory, postmaster.pid), until(fast_by));
        if (sent.value_or(false) || passed(fast_by)) co_return false;
        co_await pause_for(exits_look_again);
    }
    if (co_await wait_for_end(server.looking, directory, fast_by)) co_return true;
    if (runs_command(archiver)) co_return false;
    server.note(note_level::warning,
                "fast shutdown is taking too long; requesting immediate shutdown");
    static_cast<void>(signal_process(server.executor, postmaster, SIGQUIT).has_value());
    if (co_await wait_for_end(server.looking, directory, begun + time * 7 / 10)) co_return true;
    server.note(note_level::warning,
                "immediate shutdown is taking too long; killing the server processes");
    co_return false;
}

bool exits(const server_process& p) {
    return p.exits;
}

// Ends a server that was started since the last look.
task<result<void>> end_late_start(async::disk_worker& looking, std::filesystem::path directory,
                                  boot_time deadline) {
    auto late = co_await living_server_processes(looking, directory, kill_look_limit);
    if (late) std::erase_if(*late, exits);
    if (late && late->empty()) co_return result<void>{};
    co_return co_await kill_all(looking, directory, {}, deadline);
}

task<void> keep_ending_starts(async::disk_worker& looking, std::filesystem::path directory) {
    for (;;) {
        co_await pause_for(kill_time);
        static_cast<void>(
            co_await end_late_start(looking, directory, platform::boot_now() + kill_time));
    }
}

constexpr std::uint64_t sender_backlog_bytes = std::uint64_t{1024} * 1024;

constexpr duration find_limit = 500ms;

}  // namespace

task<result<void>> leave_fenced(async::disk_worker& disk, async::disk_worker& looking,
                                std::filesystem::path directory, earlier_signal before,
                                boot_time deadline) {
    auto either = disk.run(async::job(still_standby, directory, before), kill_time) ||
                  keep_ending_starts(looking, directory);
    const auto first = co_await std::move(either);
    const result<bool>& stood = std::get<0>(first);
    if (!stood) co_return stood.error();
    if (*stood) co_return result<void>{};
    co_return co_await end_late_start(looking, directory, deadline);
}

task<result<void>> server_controller::fence(boot_time deadline, std::string why,
                                            ended_when orphans) {
    const auto held = state_;
    const auto& directory = held->settings.data_directory;
    held->note(note_level::warning, fmt::format("fencing PostgreSQL: {}", why));
    const boot_time begun = platform::boot_now();
    const duration time = until(deadline);
    const duration share = std::max<duration>(time / 10, 50ms);

    auto noted = held->known_processes();
    // The children of a killed postmaster are ended before any search: they end sooner that way
    // than by themselves, and write no more WAL that has to be salvaged.
    if (noted.empty() || postmaster_among(noted).pid != 0)
        noted = co_await note_processes(held->looking, directory, std::move(noted), share);
    // A disk that hangs must not delay the killing. The file is written again afterwards.
    auto put_signal = held->disk.run_within(async::job(put_standby_signal, directory), share);
    result<void> first;
    result<void> killed;
    if (postmaster_among(noted).pid == 0) {
        // Nothing is left that could be stopped in order.
        held->orphans_exit |= orphans == ended_when::exiting;
        auto both = std::move(put_signal) &&
                    kill_all(held->looking, directory, std::move(noted), deadline + kill_time,
                             second_look::of_caller, orphans);
        std::tie(first, killed) = co_await std::move(both);
        // The last look comes after the file: a server that was started before that was on disk may
        // be a primary.
        if (killed)
            killed = co_await end_late_start(held->looking, directory, deadline + kill_time);
    } else {
        first = co_await std::move(put_signal);
        const bool hangs = !first && first.error().code == errc::timed_out;
        // A fast stop ends in a checkpoint, which would only waste the time on a disk that hangs.
        // The postmaster may be another one by now.
        auto now =
            co_await note_processes(held->looking, directory, held->known_processes(), share);
        const process_life postmaster = postmaster_among(now);
        for (auto& p : now) noted.push_back(std::move(p));
        if (postmaster.pid != 0 && time > duration::zero() && !hangs)
            static_cast<void>(co_await stop_in_order(*held, postmaster, begun, time));
        // Children that were forked meanwhile. A stopped postmaster creates no more.
        static_cast<void>(
            signal_process(held->executor, held->last_postmaster, SIGSTOP).has_value());
        for (auto& p : held->known_processes()) noted.push_back(std::move(p));
        killed =
            co_await kill_all(held->looking, directory, std::move(noted), deadline + kill_time);
    }
    if (!first) held->note(note_level::warning, first.error().message);
    const earlier_signal before{first.has_value(), held->promoting.pid != 0};
    const auto left =
        co_await leave_fenced(held->disk, held->looking, directory, before, deadline + kill_time);
    held->promoting = {};
    if (!killed) co_return killed;
    if (left) held->note(note_level::info, "PostgreSQL is fenced: no server processes remain");
    co_return left;
}

task<void> server_controller::await_exits(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    while (held->orphans_exit && !passed(deadline)) {
        const auto left = co_await living_server_processes(
            held->looking, held->settings.data_directory, until(deadline));
        if (!left || std::none_of(left->begin(), left->end(), exits)) break;
        co_await pause_for(exits_look_again);
    }
    held->orphans_exit = false;
}

known_senders local_server::state::describe_senders() const {
    known_senders found;
    for (const sender_facts& sender : last_senders) {
        const auto served = members_seen({sender}, members);
        found[sender.pid] = {served.empty() ? 0 : served.front().id,
                             sender.sent.value + sender_backlog_bytes < last_wal_end.value};
    }
    return found;
}

task<result<void>> server_controller::stop(stop_mode mode, duration limit) {
    const auto held = state_;
    co_await held->starter.gate().command().finish();
    // A walreceiver that waits for its upstream to reach its position can ignore SIGTERM.
    if (held->torn.may_be_stuck()) mode = stop_mode::immediate;
    shutdown_deadline deadline(*held, limit, held->describe_senders());
    const std::string& service = held->settings.service.stop;
    start_gate& gate = held->starter.gate();
    // Its unit is known only while it runs, and the next start has to wait for that unit.
    if (const auto running = co_await held->find(find_limit); running && *running)
        co_await gate.update((*running)->file.pid);
    if (mode == stop_mode::fast && !service.empty() && !gate.in_unit_stop()) {
        const auto own_stop = gate.begin_own_stop();
        service_command what{"stop", service, "stop PostgreSQL"};
        auto done = co_await deadline.run(std::move(what));
        if (!done) {
            // Such commands also fail for a server that is already stopped, and pg_ctl gives up
            // after a minute while the shutdown continues.
            const auto alive = co_await held->find(find_limit);
            if (!alive ||
                (alive->has_value() && (*alive)->file.status != postmaster_status::stopping))
                co_return done;
        }
    } else {
        process_life archiver;
        if (mode == stop_mode::immediate) archiver = co_await halt_archiver(*held, find_limit);
        if (runs_command(archiver)) {
            // Stopped first, or it would signal the command when its first child dies.
            auto ended = signal_process(held->executor, held->last_postmaster, SIGSTOP);
            if (ended)
                ended = co_await kill_all(held->looking, held->settings.data_directory,
                                          held->known_processes(), deadline.at());
            if (!ended) co_return ended;
        }
        const int number = mode == stop_mode::fast ? SIGINT : SIGQUIT;
        auto sent = co_await held->signal(number, limit);
        if (!sent) co_return sent;
    }
    do {
        const boot_time next = std::min(deadline.at(), platform::boot_now() + progress_interval);
        if (co_await wait_for_end(held->looking, held->settings.data_directory, next)) {
            co_await end_archive_commands(*held, archive_command_patience);
            co_return result<void>{};
        }
        co_await deadline.poll();
    } while (!passed(deadline.at()));
    const std::string blockers = co_await deadline.blockers();
    co_return time_is_up("stop PostgreSQL", fmt::format("The shutdown is stalled: {}.", blockers));
}

task<result<stop_report>> server_controller::stop_watched(stop_server order) {
    const auto held = state_;
    shutdown_deadline deadline(*held, until(order.deadline), held->describe_senders(),
                               order.successor);
    if (!order.follows_progress) deadline.fix();
    auto report = co_await held->stopping.run(deadline);
    if (report && report->stopped) held->note(note_level::debug, "shutdown checkpoint complete");
    if (!report || report->stopped || !order.follows_progress) co_return report;
    if (co_await deadline.has_no_checkpoint_to_send())
        co_return error{errc::io, "the shutdown has stalled before its checkpoint", "", "",
                        error_kind::unclean_stop};
    co_return report;
}

task<void> local_server::finish_archive_command() {
    const auto held = state_;
    co_await end_archive_commands(*held, archive_command_patience);
}

task<result<void>> server_controller::seal(duration limit) {
    const auto held = state_;
    co_return co_await held->stopping.seal(platform::boot_now() + limit);
}

}  // namespace repld::postgres
