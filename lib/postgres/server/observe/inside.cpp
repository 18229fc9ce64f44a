#include "postgres/server/observe/inside.hpp"

#include <spdlog/fmt/fmt.h>

#include <limits>

#include "async/disk_worker.hpp"
#include "postgres/server/observe/position.hpp"
#include "postgres/server/observe/sql.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view sqlstate_wrong_state = "55000";

constexpr duration scan_limit = 10min;
constexpr duration identify_patience = 1s;

// A standby has replayed the checkpoint in its control file, and the WAL that the file names for
// consistency.
constexpr const char* least_timeline = R"(
SELECT greatest((SELECT timeline_id FROM pg_control_checkpoint()),
  (SELECT min_recovery_end_timeline FROM pg_control_recovery())) AS timeline)";

standby_facts facts_of(const observation& seen, const position_memory& memory) {
    return {memory.startup,        {},          seen.replay_paused,
            seen.receive,          seen.replay, seen.walreceiver,
            seen.received_timeline};
}

struct scan_order {
    std::filesystem::path pg_waldump{};
    std::filesystem::path wal{};
    pid_t startup = 0;
    wal_position from{};
    std::uint64_t segment_size = 0;
};

// The messages with which pg_waldump stops at the end of valid WAL: in a segment, before its first
// record, or because the next segment does not exist.
bool says_end_of_wal(std::string_view line) {
    if (!line.starts_with("pg_waldump: ")) return false;
    for (const std::string_view reason :
         {"error in WAL record at", "could not find a valid record", "could not find file"}) {
        if (line.find(reason) != std::string_view::npos) return true;
    }
    return false;
}

// The end of the last record that pg_waldump can read, from the replay position on. It fails at the
// end of valid WAL, so that failure is the answer.
task<std::optional<lsn>> scan_for_end(scan_order order) {
    process::command what({"/bin/sh", "-c",
                           "\"$1\" -p \"$2\" -t \"$3\" -s \"$4\" | cut -c 1-500 | tail -n 1", "sh",
                           order.pg_waldump.string(), order.wal.string(),
                           std::to_string(order.from.timeline), to_string(order.from.end)});
    what.extra_env = {{"LC_ALL", "C"}};
    auto outcome = co_await process::run_command(std::move(what), scan_limit);
    if (!outcome || !outcome->succeeded()) co_return std::nullopt;
    // Standard error comes through the same pipe, before or after the line of tail.
    std::optional<lsn> end;
    std::string_view text = outcome->output;
    bool natural_end = false;
    while (!text.empty()) {
        const auto line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(text.size(), line.size() + 1));
        if (const auto found = end_of_waldump_line(std::string(line), order.segment_size))
            end = found;
        natural_end = natural_end || says_end_of_wal(line);
    }
    // Any other reason to stop (a disk error, a missing program) must not pass for the end: a
    // position that is too low elects the wrong node.
    if (!natural_end) co_return std::nullopt;
    co_return end ? end : std::optional<lsn>(order.from.end);
}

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

task<result<observation>> inside_view::answer_on(kept_link& session, boot_time deadline) const {
    const std::string sql = observe_sql(started_at_, system_identifier_);
    auto rows = co_await session.statement_until(sql, deadline);
    // Recovery has ended during the statement.
    if (!rows && sqlstate_of(rows.error()) == sqlstate_wrong_state)
        rows = co_await session.statement_until(sql, deadline);
    if (!rows) co_return std::move(rows).error();
    auto read = read_answer(*rows);
    if (!read) co_return std::move(read).error();
    co_return std::move(read->seen);
}

task<result<observation>> inside_view::answer(boot_time deadline) {
    auto rows =
        co_await link_.statement_until(observe_sql(started_at_, system_identifier_), deadline);
    if (!rows && sqlstate_of(rows.error()) == sqlstate_wrong_state)
        rows =
            co_await link_.statement_until(observe_sql(started_at_, system_identifier_), deadline);
    if (!rows) co_return std::move(rows).error();
    auto read = read_answer(*rows);
    if (!read) co_return std::move(read).error();
    server_.config_file = read->config_file;
    startup_wait_ = read->standby.startup_wait;
    auto& seen = read->seen;
    started_at_ = seen.started_at;
    system_identifier_ = seen.system_identifier;
    server_.segment_size = seen.wal_segment_size;
    server_.primary_wal = {};
    server_.last_answered = link_.life();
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
        rows =
            co_await link_.statement_until(observe_sql(started_at_, system_identifier_), deadline);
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

// R15 on a living standby: asks for its timeline, and has pg_wal scanned if nothing else tells the
// end of its WAL.

task<result<timeline_id>> inside_view::replayed_timeline(const observation& seen,
                                                         boot_time deadline) {
    const standby_facts now = facts_of(seen, memory_);
    if (timeline_holds(memory_, now)) co_return memory_.replayed_timeline;
    // Recovery reads the history file of a timeline before its WAL, and leaves it in pg_wal
    // (readTimeLineHistory in timeline.c). That is cheaper than a connection, which would delay an
    // election.
    const timeline_id newest = co_await newest_local_history(until(deadline));
    timeline_id least =
        memory_.asked_with.startup == now.startup ? memory_.replayed_timeline : timeline_id{0};
    if (least == 0 || newest > least) {
        const auto control = co_await link_.disk_statement_until(least_timeline, deadline);
        if (control)
            least = std::max(least,
                             static_cast<timeline_id>(control->number(0, "timeline").value_or(0)));
    }
    if (least != 0 && newest <= least) {
        memory_.replayed_timeline = least;
        memory_.asked_with = now;
        co_return least;
    }
    if (!identity_) {
        auto where = co_await link_.target(deadline);
        if (!where) co_return std::move(where).error();
        // "database": the pg_hba lines of that database match such a connection. "true" would need
        // a line for "replication".
        where->set("replication", "database");
        identity_ = login_attempt::begin(server_.executor, where->to_string(), {}, false);
    }
    const auto attempt = identity_;
    if (!co_await login_attempt::wait(attempt,
                                      std::min(deadline, attempt->begun() + identify_patience)))
        co_return error{errc::timed_out, "login to PostgreSQL timed out"};
    auto opened = attempt->take();
    identity_.reset();
    if (!opened) co_return std::move(opened).error();
    auto rows = co_await (*opened)->query_simple("IDENTIFY_SYSTEM", until(deadline));
    if (!rows) co_return std::move(rows).error();
    const auto number = rows->number(0, "timeline");
    if (!number || *number <= 0) {
        co_return error{errc::protocol, "invalid response to IDENTIFY_SYSTEM"};
    }
    memory_.replayed_timeline = static_cast<timeline_id>(*number);
    memory_.asked_with = now;
    co_return memory_.replayed_timeline;
}

task<void> inside_view::locate(observation& seen, boot_time deadline) {
    auto timeline = co_await replayed_timeline(seen, deadline);
    if (!timeline) {
        seen.core.position_unknown = fmt::format(
            "the timeline of the last replayed record is unknown: {}", timeline.error().message);
        co_return co_await locate_by_files(seen, deadline);
    }
    seen.timeline = *timeline;
    const standby_facts now = facts_of(seen, memory_);
    const bool look_for_history = now.receive > now.replay && now.received_timeline == 0;
    timeline_id newest = 0;
    if (look_for_history) newest = co_await newest_local_history(until(deadline));
    auto verdict = judge_position(memory_, now, *timeline, newest);
    seen.core.position = verdict.position;
    seen.core.position_unknown = std::move(verdict.unknown);
    if (verdict.position) seen.wal_end = verdict.position->end;
    // A report holds up replay while WAL of the next primary comes in.
    if (!verdict.position && !verdict.scan) co_return co_await locate_by_files(seen, deadline);
    if (!verdict.scan || scanning_) co_return;
    // Following WAL of a later timeline means passing the switch. Replay does that.
    newest = co_await newest_local_history(until(deadline));
    if (newest <= seen.timeline) begin_scan(seen);
}

// Used if neither replay nor a login tells the end of the WAL. Reads record by record, from the
// last checkpoint on.
task<void> inside_view::locate_by_files(observation& seen, boot_time deadline) {
    const auto control = co_await server_.looking.run(
        async::job(stored_control_of, server_.settings.data_directory), until(deadline));
    if (!control) co_return;
    const timeline_id newest = co_await newest_local_history(until(deadline));
    const wal_position from{control->timeline, control->checkpoint};
    const auto end = co_await outside_.search_end(from, newest, memory_.startup, deadline);
    if (!end) co_return;
    seen.core.position = *end;
    seen.core.position_unknown.clear();
    seen.timeline = end->timeline;
    seen.wal_end = end->end;
}

// If the folder does not answer, the result is above all timelines, so that nothing is concluded.
task<timeline_id> inside_view::newest_local_history(duration limit) {
    const auto newest = co_await server_.looking.run(
        async::job(newest_history, server_.settings.data_directory), limit);
    co_return newest ? *newest : std::numeric_limits<timeline_id>::max();
}

void inside_view::begin_scan(const observation& seen) {
    scan_order order{server_.settings.bin_directory / "pg_waldump",
                     server_.settings.data_directory / "pg_wal", memory_.startup,
                     wal_position{seen.timeline, seen.replay}, seen.wal_segment_size};
    scanning_ = true;
    auto scan = [](std::weak_ptr<server_base> owner, inside_view* view,
                   scan_order what) -> task<void> {
        const pid_t startup = what.startup;
        const timeline_id timeline = what.from.timeline;
        const auto end = co_await scan_for_end(std::move(what));
        // The view is a part of its owner, and lives as long.
        const auto held = owner.lock();
        if (!held) co_return;
        view->scanning_ = false;
        if (end && view->memory_.startup == startup)
            view->memory_.scanned = wal_position{timeline, *end};
    };
    asio::co_spawn(server_.executor, scan(server_.weak_from_this(), this, std::move(order)),
                   asio::detached);
}

task<void> inside_view::add_ancestors(server_observation& core, duration limit) {
    // The first timeline has none.
    if (!core.position || core.position->timeline <= 1) co_return;
    const timeline_id timeline = core.position->timeline;
    if (ancestors_of_ != timeline) {
        const auto history = co_await server_.looking.run(
            async::job(timeline_history, server_.settings.data_directory, timeline), limit);
        if (!history) {
            server_.note(note_level::debug, words_of(history.error()));
            co_return;
        }
        ancestors_.clear();
        for (const auto& line : *history) ancestors_.push_back({line.timeline, line.end});
        ancestors_of_ = timeline;
    }
    core.ancestors = ancestors_;
}

}  // namespace repld::postgres
