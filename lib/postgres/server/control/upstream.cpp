// Where a standby gets its WAL from: nowhere, its upstream, or another standby.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <csignal>

#include "async/disk_worker.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_state.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/control/wal_salvage.hpp"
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
constexpr duration rename_takes = 500ms;
constexpr duration look_for_end = 2ms;
constexpr duration signal_again = 50ms;
constexpr duration look_counts = 20ms;
constexpr duration short_question = 100ms;
// A setting that waits for a restart keeps no other from being read.
constexpr const char* files_are_sound =
    "SELECT NOT EXISTS (SELECT FROM pg_catalog.pg_file_settings f WHERE error IS NOT NULL AND NOT "
    "EXISTS (SELECT FROM pg_catalog.pg_settings s WHERE s.name = f.name AND s.pending_restart)) AS "
    "sound";

// From /proc: the view hides a walreceiver that is starting or ending. One that the kernel is
// taking apart has flushed its WAL, and confirms nothing any more.
result<std::optional<process_life>> find_walreceiver(pid_t postmaster) {
    auto children = server_children(postmaster);
    if (!children) return std::move(children).error();
    for (const auto& child : *children) {
        if (child.state != process::process_state::alive || child.exits) continue;
        if (is_walreceiver_title(child.title))
            return std::optional(process_life{child.pid, child.start_ticks});
    }
    return std::optional<process_life>();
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
task<void> let_drain(asio::any_io_executor executor, process_life walreceiver, boot_time limit) {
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
        const process_life& found = **walreceiver;
        const auto watch = process::process_watch::open(executor, found.pid, found.start_ticks);
        bool ended = true;
        if (watch) ended = co_await wait_for_exit(*watch, found.pid, begun + patience);
        if (!ended) {
            static_cast<void>(watch->send(SIGTERM).has_value());
            co_await until_dead(*watch, signal_again);
        }
        if (passed(deadline))
            co_return time_is_up(
                "stop replication",
                fmt::format("The walreceiver (process {}) has not exited.", found.pid));
    }
}

constexpr duration follow_limit = 10s;

constexpr duration catch_up_look_again = 5ms;
// Time kept for freezing again.
constexpr duration freeze_min = 100ms;
constexpr duration freeze_max = 1s;

constexpr duration refreeze_limit = 2s;

}  // namespace

// R14: stops all incoming WAL, for good.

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

// Recovery may not have replayed a segment that the gate has just delivered.
task<void> local_server::state::count_restored_wal(observation& seen, boot_time deadline) {
    std::function<result<wal_position>()> find = [data = settings.data_directory,
                                                  known = *seen.core.position,
                                                  size = segment_size]() -> result<wal_position> {
        const fetch_record last = read_fetch_record(data, fetch_kind::segment);
        const auto segment = parse_segment_name(last.name, size);
        // The last record of a segment usually ends in the next one.
        if (last.outcome != fetch_outcome::delivered || !segment ||
            segment->timeline != known.timeline || segment->number - known.end.value / size > 1)
            return known;
        if (std::error_code failed; std::filesystem::exists(data / "pg_wal/RECOVERYXLOG", failed))
            return error{errc::unreachable, "recovery has yet to rename the segment"};
        return find_end_of_wal(data, known, size);
    };
    const boot_time latest = std::min(deadline, platform::boot_now() + rename_takes);
    auto end = co_await looking.run(find, until(latest));
    while (!end && end.error().code == errc::unreachable && !passed(latest)) {
        co_await pause_for(settle);
        end = co_await looking.run(find, until(latest));
    }
    if (!end || *end <= *seen.core.position) co_return;
    inside.salvaged(*end);
    seen.core.position = *end;
    seen.wal_end = end->end;
}

// Read after the end of the walreceiver, which flushes its WAL when it ends. An unknown position
// becomes known when replay or the scan reaches the end.
task<result<wal_position>> local_server::state::frozen_position(boot_time deadline) {
    std::string unknown;
    const boot_time reads_by = platform::boot_now() + reload_takes;
    for (;;) {
        observation seen = co_await look(std::max<duration>(until(deadline), 1ms));
        if (seen.core.state != server_state::standby) {
            // The last look had no time left, so the result of the one before counts.
            if (passed(deadline) && !unknown.empty()) break;
            co_return not_a_standby("stop replication", seen);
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
            if (seen.is_gated()) co_await count_restored_wal(seen, deadline);
            frozen = last_postmaster;
            frozen_look.emplace(seen, platform::boot_now());
            co_return *seen.core.position;
        }
        unknown = told_all ? seen.core.position_unknown
                           : "the server has not reloaded primary_conninfo yet";
        if (passed(deadline) || until(deadline) < 5ms) break;
        co_await pause_for(5ms);
    }
    co_return time_is_up("determine the end of WAL on this standby",
                         fmt::format("Replication is stopped, but {}.", unknown));
}

task<result<wal_position>> server_controller::freeze(duration limit, duration drain) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit + held->settings.disk_allowance();
    held->note(note_level::debug, "stopping replication on the standby");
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
            if (passed(deadline)) co_return time_is_up("stop replication", seen.core.reason);
            co_return not_a_standby("stop replication", seen);
        }
    }
    const pid_t postmaster = follows ? looked_at.pid : seen.postmaster;
    const bool has_upstream = follows || !seen.primary_conninfo.empty() || seen.walreceiver != 0;

    std::optional<process_life> drains;
    if (drain > duration::zero())
        if (const auto found = find_walreceiver(postmaster)) drains = *found;

    // A statement of repld's that ran out of time continues in its backend, and could set it again
    // later. So could a statement that its backend has not read yet.
    auto ended = co_await held->link.end_abandoned("primary_conninfo", deadline);
    if (!ended) co_return std::move(ended).error();

    // The file has the durable value. The copy of a session may be older.
    auto stored = co_await held->stored_setting("primary_conninfo", until(deadline));
    if (!stored) co_return std::move(stored).error();
    const bool emptied = stored->has_value() && (*stored)->empty() && !held->lacks_space;
    if (emptied && held->frozen == held->last_postmaster && !has_upstream && seen.core.position) {
        held->frozen_look.emplace(seen, platform::boot_now());
        co_return *seen.core.position;
    }
    result<void> told;
    if (!emptied) {
        setting_changes nobody{{"primary_conninfo", std::string()}};
        told = co_await held->running.store(std::move(nobody), deadline);
        held->lacks_space = !told && told.error().kind == error_kind::disk_full;
    }
    if (held->lacks_space) {
        auto blank =
            async::job(toggle_primary_conninfo, held->settings.data_directory, std::string());
        const auto blanked = co_await held->disk.run(std::move(blank), until(deadline));
        if (blanked) told = {};
    }
    if (told && drains) co_await let_drain(held->executor, *drains, drained_by);
    held->stream_end.stop();  // its end is no news from here on
    if (told && (!emptied || has_upstream)) told = co_await held->running.reload(deadline);
    if (!told) co_return std::move(told).error();
    auto gone = co_await wait_until_gone(held->executor, postmaster, deadline);
    if (!gone) co_return std::move(gone).error();
    co_return co_await held->frozen_position(deadline);
}

bool server_controller::lacks_space() const {
    return state_->lacks_space;
}

// follow() sets the upstream. keep_settings() restores settings of a standby.

// Errors: those of a statement.
task<result<upstream_target>> local_server::state::upstream_now(boot_time deadline) {
    auto rows = co_await statement_until(
        "SELECT pg_is_in_recovery() AS rec, current_setting('primary_conninfo') AS conninfo, "
        "current_setting('primary_slot_name') AS slot",
        deadline);
    bool standby = false;
    upstream_target now;
    if (rows) {
        standby = rows->flag(0, "rec");
        now = {rows->text(0, "conninfo"), rows->text(0, "slot")};
    } else {
        const observation seen = co_await look(until(deadline));
        if (!seen.by_files) co_return std::move(rows).error();
        standby = seen.core.state == server_state::standby;
        now = {seen.primary_conninfo, seen.primary_slot_name};
    }
    if (!standby)
        co_return error{errc::refused,
                        "cannot follow an upstream: PostgreSQL is not running as a standby"};
    co_return now;
}

task<result<void>> server_controller::follow(std::string conninfo_text, std::string slot) {
    const auto held = state_;
    const boot_time deadline =
        platform::boot_now() + follow_limit + held->settings.disk_allowance();
    const auto now = co_await held->upstream_now(deadline);
    if (!now) co_return now.error();
    auto stored_conninfo = co_await held->stored_setting("primary_conninfo", until(deadline));
    auto stored_slot = co_await held->stored_setting("primary_slot_name", until(deadline));
    if (!stored_conninfo) co_return std::move(stored_conninfo).error();
    if (!stored_slot) co_return std::move(stored_slot).error();

    setting_changes changes;
    // Without an entry in the file the setting counts as ''.
    if (stored_slot->value_or("") != slot || now->slot != slot) changes["primary_slot_name"] = slot;
    if (*stored_conninfo != conninfo_text || now->conninfo != conninfo_text)
        changes["primary_conninfo"] = conninfo_text;
    if (changes.empty()) co_return result<void>{};
    held->frozen = {};
    auto ended = co_await held->link.end_abandoned("primary_conninfo", deadline);
    if (!ended) co_return ended;
    const bool same_slot = !changes.contains("primary_slot_name");
    const auto changed = co_await held->running.change(std::move(changes), deadline);
    if (changed || changed.error().kind != error_kind::disk_full || !same_slot) co_return changed;
    // Its former primary may have been elected again, and wait for this standby.
    auto undo = async::job(toggle_primary_conninfo, held->settings.data_directory, conninfo_text);
    const auto undone = co_await held->disk.run(std::move(undo), until(deadline));
    if (!undone) co_return changed;
    co_return co_await held->running.reload(deadline);
}

task<result<void>> local_server::keep_settings() {
    const auto held = state_;
    const boot_time deadline =
        platform::boot_now() + follow_limit + held->settings.disk_allowance();
    if (auto back = co_await held->return_kept_wal(held->feature_link, deadline); !back)
        co_return back;
    setting_changes changes;
    for (const auto& [name, value] : held->settings.standby) {
        const auto stored = co_await held->looking.run(
            async::job(read_users_entry, held->settings.data_directory, name), until(deadline));
        if (!stored) co_return stored.error();
        if (*stored != value) changes[name] = value;
    }
    if (changes.empty()) co_return result<void>{};
    co_return co_await held->feature_settings.change(std::move(changes), deadline);
}

// R16: fetches WAL that this candidate lacks from a standby that has it and cannot lead.

task<result<wal_position>> server_controller::catch_up(std::string source_conninfo,
                                                       wal_position target, boot_time deadline,
                                                       boot_time latest) {
    const auto held = state_;
    const duration stall_limit = until(deadline);
    auto source = conninfo::parse(source_conninfo);
    if (!source) co_return std::move(source).error();
    source->remove("fallback_application_name");
    source->set("application_name", catch_up_name);

    observation seen = co_await held->look(until(deadline));
    if (seen.core.state != server_state::standby) {
        co_return not_a_standby("fetch WAL", seen);
    }
    held->frozen = {};
    auto ended = co_await held->link.end_abandoned("primary_conninfo", deadline);
    if (!ended) co_return std::move(ended).error();
    // Without a slot: the source keeps none for this node.
    setting_changes changes{{"primary_slot_name", std::string()},
                            {"primary_conninfo", source->to_string()}};
    const auto told = co_await held->running.change(std::move(changes), deadline);

    const duration share = std::clamp<duration>(until(deadline) / 5, freeze_min, freeze_max);
    bool reached = false;
    lsn written{};
    while (told && !reached && until(deadline) > share) {
        const lsn replayed = seen.replay;
        seen = co_await held->look(until(deadline) - share / 2);
        reached = seen.core.position && *seen.core.position >= target;
        if (reached) break;
        // A stream begins at the start of a segment, where the received position does not move.
        const auto stream = co_await held->statement_until(
            "SELECT max(written_lsn) AS written FROM pg_catalog.pg_stat_wal_receiver", deadline);
        const lsn now = stream ? parse_lsn(stream->text(0, "written")).value_or(written) : written;
        if (std::exchange(written, now) != now || seen.replay > replayed)
            deadline = std::max(deadline, std::min(latest, platform::boot_now() + stall_limit));
        // Recovery starts no walreceiver while a query blocks it.
        if (!seen.core.streaming && seen.replay == replayed)
            co_await held->end_conflict(deadline - share / 2);
        co_await pause_for(catch_up_look_again);
    }
    // Always: the next promise of this node requires that it is frozen.
    auto frozen = co_await freeze(std::max(until(deadline), refreeze_limit));
    if (!frozen || !told) co_return frozen ? result<wal_position>(told.error()) : frozen;
    if (*frozen < target) {
        co_return time_is_up(
            fmt::format("fetch WAL up to {}", to_string(target)),
            fmt::format("Replication was stopped again at {}.", to_string(*frozen)));
    }
    co_return *frozen;
}

}  // namespace repld::postgres
