#include "postgres/server/observe/starting.hpp"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "postgres/format/controldata.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/gate/gate_state.hpp"
#include "postgres/server/control/limits.hpp"
#include "postgres/server/observe/replay_conflicts.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/session/reload.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

// Recovery that makes progress reads and writes, so it is not in one sleep for that long.
constexpr duration long_sleep = 200ms;

// A server that is merely about to open is never seen consistent twice.
constexpr duration closed_check_interval = 500ms;
constexpr int closed_confirmations = 2;
constexpr duration closed_check_limit = 300ms;

// The startup process. 0 if it has help: a walreceiver brings WAL, a child of its own runs
// restore_command, or the gate is fetching from an archive that has delivered before.
pid_t lonely_startup(pid_t postmaster, const std::filesystem::path& data) {
    const fetch_record fetch = read_fetch_record(data, fetch_kind::segment);
    if (fetch.outcome == fetch_outcome::running && fetch.slowest != duration::zero()) return 0;
    const auto children = server_children(postmaster);
    if (!children) return 0;
    pid_t startup = 0;
    for (const auto& child : *children) {
        if (is_walreceiver_title(child.title)) return 0;
        if (is_startup_title(child.title)) startup = child.pid;
    }
    if (startup == 0) return 0;
    const auto own = process::children_of(startup);
    return own && own->empty() ? startup : 0;
}

// Also the first wait, so that a failover or a switchover is not slowed down by the search.
constexpr duration no_stream_interval = 2s;

// The errors of walreceiver.c, libpqwalreceiver.c and xlogrecovery.c that prevent streaming.
std::string last_streaming_error(const server_settings& settings, const log_position& since) {
    return last_log_message(
        settings,
        {"could not connect to the primary server", "could not start WAL streaming",
         "could not receive data from WAL stream", "could not receive timeline history file",
         "database system identifier differs", "highest timeline ", "new timeline ",
         "terminating walreceiver due to timeout", "could not write to WAL segment",
         "could not write to log segment", "could not write to file \"pg_wal/"},
        since);
}

// The errors of xlogreader.c for a record header. Beyond the received WAL they only mark its end.
// A later error of the connection supersedes them.
std::string last_header_error(const server_settings& settings, const log_position& since) {
    return last_log_message(
        settings,
        {"invalid resource manager ID", "record with incorrect prev-link", "invalid record length",
         "could not connect to the primary server", "could not receive data from WAL stream"},
        since);
}

// The errors of xlogreader.c and xlogrecovery.c for a record that is damaged on this node's disk.
std::string last_damage_error(const server_settings& settings, const log_position& since) {
    return last_log_message(settings,
                            {"incorrect resource manager data checksum",
                             "could not read from log segment", "could not read from WAL segment"},
                            since);
}

// Where such an error has occurred. Nothing: its message does not say.
std::optional<lsn> position_in(const std::string& message) {
    const auto at = message.find(" at ");
    if (at == std::string::npos) return std::nullopt;
    const std::string rest = message.substr(at + 4);
    return parse_lsn(rest.substr(0, rest.find_first_not_of("0123456789ABCDEF/")));
}

// A page header may lie between the two.
bool is_next_record(lsn position, lsn replayed) {
    constexpr std::uint64_t page_header_max = 40;
    return position >= replayed && position.value <= replayed.value + page_header_max;
}

// A stream that breaks off within a record ends at a page boundary. What lies beyond that fails as
// a page, and not as a record.
bool has_unreplayed_record(const observation& seen) {
    return seen.receive > seen.replay && (seen.receive.value % wal_page_size != 0 ||
                                          seen.receive.value > seen.replay.value + wal_page_size);
}

}  // namespace

// A rewound server is consistent only with the WAL that its source wrote meanwhile.
task<bool> halted_recovery::waits_for_upstream(process_life postmaster, duration limit) {
    const auto startup = co_await server_.looking.run(
        async::job(lonely_startup, postmaster.pid, server_.settings.data_directory), limit);
    const auto rest = startup && *startup != 0 ? rest_of(*startup) : std::nullopt;
    if (!rest || rest->state != 'S') {
        asleep_ = {};
        co_return false;
    }
    const boot_time now = platform::boot_now();
    if (asleep_.startup != *startup || asleep_.sleeps != rest->sleeps)
        asleep_ = {*startup, rest->sleeps, now};
    // With a short wal_retrieve_retry_interval it wakes up between two looks.
    co_return now - asleep_.since >= long_sleep || outside_.startup_rests(*startup);
}

task<bool> halted_recovery::is_consistent(process_life postmaster) {
    const auto startup = find_child(postmaster.pid, server_role::startup);
    if (!startup) co_return false;
    // A walreceiver is started only when the local WAL is used up.
    const auto children = server_children(postmaster.pid);
    const bool replayed = children && std::ranges::any_of(*children, [](const auto& child) {
                              return is_walreceiver_title(child.title);
                          });
    // By CPU time: with a short wal_retrieve_retry_interval it never sleeps for long.
    if (!replayed && !outside_.startup_rests(startup->pid)) co_return false;
    const std::filesystem::path data = server_.settings.data_directory;
    const auto control =
        co_await read_control_data(server_.settings.bin_directory, data, closed_check_limit);
    if (!control || control->state != cluster_state_on_disk::in_archive_recovery ||
        control->backup_start.valid())
        co_return false;
    const auto newest =
        co_await server_.looking.run(async::job(newest_history, data), closed_check_limit);
    if (!newest) co_return false;
    server_.segment_size = control->wal_segment_size;
    const wal_position from{control->timeline, control->checkpoint};
    const auto end = co_await outside_.search_end(from, *newest, startup->pid,
                                                  platform::boot_now() + closed_check_limit);
    co_return end.has_value() && end->end >= control->min_recovery_end;
}

task<bool> halted_recovery::stays_closed(process_life postmaster) {
    const boot_time next = platform::boot_now() + closed_check_interval;
    if (closed_.postmaster != postmaster) closed_ = {postmaster, next};
    if (closed_.confirmations < closed_confirmations && passed(closed_.next_check)) {
        closed_.next_check = next;
        const bool consistent = co_await is_consistent(postmaster);
        if (closed_.postmaster != postmaster) co_return false;
        closed_.confirmations = consistent ? closed_.confirmations + 1 : 0;
    }
    co_return closed_.confirmations >= closed_confirmations;
}

// From 14 on a running standby pauses its replay for good instead, and refuses to be promoted.
task<void> halted_recovery::explain_pause(observation& seen, pid_t startup, boot_time deadline) {
    if (!seen.replay_paused) {
        paused_ = {};
        co_return;
    }
    if (paused_.startup != startup || paused_.replay != seen.replay) {
        auto rows = co_await link_.statement_until(
            "SELECT name, setting FROM pg_catalog.pg_settings WHERE starts_with(name, 'max_')",
            deadline);
        const auto control = co_await read_control_data(
            server_.settings.bin_directory, server_.settings.data_directory, until(deadline));
        if (!rows || !control) co_return;
        limit_values own;
        for (std::size_t row = 0; row < rows->size(); ++row)
            own[rows->text(row, "name")] = rows->number(row, "setting").value_or(0);
        paused_ = {startup, seen.replay, too_low(own, control->primary_limits)};
    }
    if (!paused_.why.empty())
        seen.core.start_again = fmt::format(
            "replay is paused because parameters are lower than on the primary: {}", paused_.why);
}

// Recovery starts a walreceiver only when it has replayed all local WAL, so whatever holds replay
// up comes first.
task<std::string> halted_recovery::find_no_stream_cause(const observation& seen,
                                                        boot_time deadline) {
    const auto rows = co_await link_.statement_until(std::string(replay_conflicts_sql()), deadline);
    if (rows && !rows->empty())
        co_return fmt::format("replay is blocked by a query in {}", describe_conflict(*rows, 0));
    if (has_unreplayed_record(seen)) {
        const auto invalid = co_await server_.log_reading.run(
            async::job(last_header_error, server_.settings, no_stream_.log), until(deadline) / 2);
        if (invalid && position_in(*invalid) == seen.replay) {
            no_stream_.fault = error_kind::wal_mismatch;
            co_return fmt::format("the received WAL does not continue its own ({})", *invalid);
        }
        const auto damage = co_await server_.log_reading.run(
            async::job(last_damage_error, server_.settings, no_stream_.log), until(deadline) / 2);
        if (damage && !damage->empty() &&
            is_next_record(position_in(*damage).value_or(seen.replay), seen.replay)) {
            no_stream_.fault = error_kind::data_damaged;
            co_return fmt::format("its WAL is damaged at {} ({})", to_string(seen.replay), *damage);
        }
    }
    const auto logged = co_await server_.log_reading.run(
        async::job(last_streaming_error, server_.settings, no_stream_.log), until(deadline) / 2);
    if (!logged || logged->empty()) co_return std::string();
    co_return fmt::format("PostgreSQL reports: {}", *logged);
}

task<void> halted_recovery::explain_no_stream(observation& seen, pid_t startup,
                                              boot_time deadline) {
    if (seen.primary_conninfo.empty()) {
        no_stream_ = {};
        co_return;
    }
    if (seen.core.streaming) {
        // A walreceiver reports "streaming" as soon as it has connected, even if the upstream then
        // rejects its slot or position. Only one that survives has solved the problem.
        if (std::exchange(no_stream_.walreceiver, seen.walreceiver) != seen.walreceiver)
            no_stream_.solved_at = platform::boot_now() + no_stream_interval;
        else if (passed(no_stream_.solved_at))
            no_stream_ = {};
        co_return;
    }
    // A log that hangs delays one look, not all of them.
    const bool log_answers = !server_.log_reading.is_busy();
    if (no_stream_.upstream != seen.primary_conninfo) {
        if (!log_answers) co_return;
        const auto end = co_await server_.log_reading.run(async::job(log_end, server_.settings),
                                                          until(deadline) / 2);
        if (!end) co_return;
        no_stream_ = {seen.primary_conninfo, *end, platform::boot_now() + no_stream_interval, {}};
    } else if (log_answers && passed(no_stream_.next_check)) {
        no_stream_.next_check = platform::boot_now() + no_stream_interval;
        no_stream_.fault = error_kind::other;
        no_stream_.cause = co_await find_no_stream_cause(seen, deadline);
    }
    seen.core.reason = seen.replay_paused ? "replay is paused" : no_stream_.cause;
    seen.core.fault = no_stream_.fault;
    if (no_stream_.fault != error_kind::data_damaged) co_return;
    // Only after a start does PostgreSQL ask again for WAL that it has received. Once is enough.
    if (damaged_.replay != seen.replay) damaged_ = {startup, seen.replay};
    if (damaged_.startup == startup) seen.core.start_again = no_stream_.cause;
}

}  // namespace repld::postgres
