// R14: stops all incoming WAL, for good.
#include <algorithm>
#include <csignal>

#include "postgres/server/server_state.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

// A walreceiver that waits for a paused or delayed replay does not see the setting. It stays and
// goes on acknowledging.
constexpr duration patience = 20ms;
constexpr duration settle = 4ms;
constexpr duration reload_takes = 200ms;
constexpr duration look_for_end = 2ms;
constexpr duration signal_again = 50ms;
constexpr duration look_counts = 20ms;
constexpr duration short_question = 100ms;
// A setting that waits for a restart keeps no other from being read.
constexpr const char* files_are_sound =
    "SELECT NOT EXISTS (SELECT FROM pg_catalog.pg_file_settings f WHERE error IS NOT NULL AND NOT "
    "EXISTS (SELECT FROM pg_catalog.pg_settings s WHERE s.name = f.name AND s.pending_restart)) AS "
    "sound";

struct living_process {
    pid_t pid = 0;
    std::uint64_t start_ticks = 0;
};

// From /proc: the view hides a walreceiver that is starting or ending. One that the kernel is
// taking apart has flushed its WAL, and confirms nothing any more.
result<std::optional<living_process>> find_walreceiver(pid_t postmaster) {
    auto children = process::children_of(postmaster);
    if (!children) return std::move(children).error();
    for (const auto& child : *children) {
        if (child.state != process::process_state::alive || child.exits) continue;
        const auto words = process::command_line(child.pid);
        if (!words.empty() && is_walreceiver_title(words.front()))
            return std::optional(living_process{child.pid, child.start_ticks});
    }
    return std::optional<living_process>();
}

// True: it runs no code any more.
task<bool> wait_for_exit(const process::process_watch& watch, pid_t pid, boot_time limit) {
    for (;;) {
        const auto now = process::look_up(pid);
        if (watch.dead() || (now && now->exits)) co_return true;
        if (passed(limit)) co_return false;
        co_await until_dead(watch, std::min(until(limit), look_for_end));
    }
}

// Only for the one that streams now: after its end the startup process tries another.
task<void> let_drain(asio::any_io_executor executor, living_process walreceiver, boot_time limit) {
    const auto watch =
        process::process_watch::open(executor, walreceiver.pid, walreceiver.start_ticks);
    if (watch) co_await wait_for_exit(*watch, walreceiver.pid, limit);
}

task<result<void>> wait_until_gone(asio::any_io_executor executor, pid_t postmaster,
                                   boot_time deadline) {
    const boot_time begun = platform::boot_now();
    int absent = 0;
    for (;;) {
        auto walreceiver = find_walreceiver(postmaster);
        if (!walreceiver) co_return std::move(walreceiver).error();
        if (!walreceiver->has_value()) {
            // Checked twice, some milliseconds apart. Between two walreceivers there is a moment
            // with none, and the startup process learns of the reload a moment after the
            // postmaster.
            if (++absent == 2) co_return result<void>{};
            co_await pause_for(settle);
            continue;
        }
        absent = 0;
        // The pid comes from the list of the postmaster's children. The handle and the start time
        // ensure that the signal reaches that very process.
        const living_process& found = **walreceiver;
        const auto watch = process::process_watch::open(executor, found.pid, found.start_ticks);
        bool ended = true;
        if (watch) ended = co_await wait_for_exit(*watch, found.pid, begun + patience);
        if (!ended) {
            static_cast<void>(watch->send(SIGTERM).has_value());
            co_await until_dead(*watch, signal_again);
        }
        if (passed(deadline))
            co_return time_is_up(
                "freeze the standby",
                "The walreceiver (process " + std::to_string(found.pid) + ") does not end.");
    }
}

error not_a_standby(const observation& seen) {
    error e{errc::refused, "cannot freeze PostgreSQL, which is no standby"};
    if (!seen.core.reason.empty()) e.detail = "State: " + seen.core.reason + ".";
    return e;
}

}  // namespace

// Voters and successors are frozen before anybody asks for their promise. Nothing has come in
// since, unless another hand has given the server an upstream: one short question tells that.
task<std::optional<wal_position>> local_server::state::still_frozen(boot_time deadline) {
    const bool young =
        frozen_look && platform::boot_now() - frozen_look->second < frozen_look_counts;
    if (!young || frozen != last_postmaster || !lives(frozen)) co_return std::nullopt;
    const boot_time soon = std::min(deadline, platform::boot_now() + short_question);
    const auto stored = co_await stored_setting("primary_conninfo", until(soon));
    if (!stored || !stored->has_value() || !(*stored)->empty()) co_return std::nullopt;
    const auto rows = co_await statement_until(
        "SELECT pg_is_in_recovery() AND current_setting('primary_conninfo') = '' AND NOT EXISTS "
        "(SELECT FROM pg_stat_wal_receiver) AS frozen",
        soon);
    if (!frozen_look || !rows || !rows->flag(0, "frozen")) co_return std::nullopt;
    co_return frozen_look->first.core.position;
}

// Read after the end of the walreceiver, which flushes its WAL when it ends. An unknown position
// becomes known when replay or the scan reaches the end.
task<result<wal_position>> local_server::state::frozen_position(boot_time deadline) {
    std::string unknown;
    const boot_time reads_by = platform::boot_now() + reload_takes;
    for (;;) {
        const observation seen = co_await look(std::max<duration>(until(deadline), 1ms));
        if (seen.core.state != server_state::standby) {
            // The last look had no time left, so the result of the one before counts.
            if (passed(deadline) && !unknown.empty()) break;
            co_return not_a_standby(seen);
        }
        if (seen.walreceiver != 0) {
            const auto gone = co_await wait_until_gone(executor, seen.postmaster, deadline);
            if (!gone) co_return gone.error();
            continue;
        }
        // A postmaster that has not read the change yet may start another walreceiver. With an
        // error in the configuration files it never reads it, and somebody has to be elected all
        // the same. One that is only slow is waited for.
        bool told_all = seen.primary_conninfo.empty();
        if (!told_all && passed(reads_by)) {
            const auto files = co_await statement_until(files_are_sound, deadline);
            told_all = files ? !files->flag(0, "sound") : !passed(deadline);
        }
        if (seen.core.position && told_all) {
            frozen = last_postmaster;
            frozen_look.emplace(seen, platform::boot_now());
            co_return *seen.core.position;
        }
        unknown = told_all ? seen.core.position_unknown : "it has not read primary_conninfo yet";
        if (passed(deadline) || until(deadline) < 5ms) break;
        co_await pause_for(5ms);
    }
    co_return time_is_up("tell how far the WAL of this standby goes",
                         "It is frozen, but " + unknown + ".");
}

task<result<wal_position>> local_server::freeze(duration limit, duration drain) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    held->note(note_level::debug, "freezes the standby");
    const boot_time drained_by = std::min(deadline, platform::boot_now() + drain);
    if (const auto still = co_await held->still_frozen(deadline)) co_return *still;
    // A look has just shown an upstream, as for the target of a switchover. All steps are due then,
    // and the look at their end decides.
    const auto [looked_at, when] = held->seen_following;
    const bool follows = platform::boot_now() - when < look_counts &&
                         looked_at == held->last_postmaster && lives(looked_at);
    observation seen;
    if (!follows) {
        seen = co_await held->look(limit);
        if (seen.core.state != server_state::standby) {
            if (passed(deadline)) co_return time_is_up("freeze the standby", seen.core.reason);
            co_return not_a_standby(seen);
        }
    }
    const pid_t postmaster = follows ? looked_at.pid : seen.postmaster;
    const bool has_upstream = follows || !seen.primary_conninfo.empty() || seen.walreceiver != 0;

    std::optional<living_process> drains;
    if (drain > duration::zero())
        if (const auto found = find_walreceiver(postmaster)) drains = *found;

    // A statement of repld's that ran out of time continues in its backend, and could set it again
    // later. So could a statement that its backend has not read yet.
    auto ended = co_await held->link.end_abandoned("primary_conninfo", deadline);
    if (!ended) co_return std::move(ended).error();

    // The file has the durable value. The copy of a session may be older.
    auto stored = co_await held->stored_setting("primary_conninfo", until(deadline));
    if (!stored) co_return std::move(stored).error();
    const bool emptied = stored->has_value() && (*stored)->empty();
    if (emptied && held->frozen == held->last_postmaster && !has_upstream && seen.core.position) {
        held->frozen_look.emplace(seen, platform::boot_now());
        co_return *seen.core.position;
    }
    result<void> told;
    if (!emptied) {
        setting_changes nobody{{"primary_conninfo", std::string()}};
        told = co_await held->running.store(std::move(nobody), deadline);
    }
    if (told && drains) co_await let_drain(held->executor, *drains, drained_by);
    held->stream_end.stop();  // its end is no news from here on
    if (told && (!emptied || has_upstream)) told = co_await held->running.reload(deadline);
    if (!told) co_return std::move(told).error();
    auto gone = co_await wait_until_gone(held->executor, postmaster, deadline);
    if (!gone) co_return std::move(gone).error();
    co_return co_await held->frozen_position(deadline);
}

}  // namespace repld::postgres
