#include "postgres/rewind/rewind_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/rewind/rewind_branch.hpp"
#include "postgres/rewind/rewind_fetch.hpp"
#include "postgres/rewind/rewind_marker.hpp"
#include "postgres/rewind/rewind_relay.hpp"
#include "postgres/rewind/rewind_run.hpp"
#include "postgres/server/observe/upstream_wal.hpp"
#include "postgres/server/server.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/session/repair_session.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

// Writes a checkpoint on the server's own timeline, for pg_rewind.

// True for a server that was killed soon after its promotion and has run as a standby since. Its
// last checkpoint is on the timeline before. Up to PostgreSQL 15 pg_rewind takes that timeline for
// the server's own and looks for the fork at the wrong place (pg_rewind.c, main; from 16 on it also
// uses minRecoveryPointTLI). Measured: "could not find previous WAL record", or "no rewind
// required" where there is a fork.
[[nodiscard]] inline bool checkpoint_is_behind(const control_data& c) {
    return c.timeline < c.min_recovery_end_timeline;
}

// The server programs recover the directory, as pg_rewind would make them: one process in
// single-user mode, which accepts no connections and keeps all WAL. standby.signal is removed
// meanwhile and put back afterwards, also after a failure. Precondition: the server is stopped.
// Errors: io (the process failed; the text has its output), timed_out.
[[nodiscard]] task<result<void>> checkpoint_in_single_user_mode(server_controller& server,
                                                                duration limit);

namespace {

using namespace std::chrono_literals;

constexpr duration program_limit = 30s;
constexpr duration links_limit = 30s;  // regardless of the caller's limit
constexpr unsigned fetched_at_once_max = 64;

bool cleanly_stopped(const control_data& c) {
    return c.state == cluster_state_on_disk::shut_down ||
           c.state == cluster_state_on_disk::shut_down_in_recovery;
}

// Undoes an interrupted rewind first: otherwise pg_rewind finds no common ancestor.
task<result<void>> back_to_before(server_controller& server, rewind_plan& p) {
    auto stopped = co_await server.stop(stop_mode::fast, p.request.limit);
    if (!stopped) co_return stopped;
    if (!server.settings().file_edits())
        co_return error{errc::needs_person,
                        "cannot undo the interrupted rewind, because file_edits is off", "", "",
                        error_kind::rewind_impossible};
    auto undone = co_await server.read_disk(
        async::job(undo_rewind, p.data, p.request.state_directory), p.request.limit);
    if (!undone) co_return std::move(undone).error();
    if (!*undone) {
        co_return error{errc::needs_person, "cannot rewind: an earlier rewind was interrupted",
                        "The files needed to repeat it were not saved, either for lack of disk "
                        "space or because the divergence point is unknown.",
                        "", error_kind::rewind_impossible};
    }
    p.earlier = std::move(**undone);
    co_return result<void>{};
}

// Copies that an earlier rewind could not remove belong to another divergence.
task<result<void>> begin(server_controller& server, rewind_plan& p) {
    if (p.resumed) co_return co_await back_to_before(server, p);
    std::function<result<void>()> clear = [data = p.data, state = p.request.state_directory] {
        if (auto forgotten = forget_undo(state); !forgotten) return forgotten;
        return drop_kept_wal(data);
    };
    co_return co_await server.on_disk(std::move(clear), p.request.limit);
}

// Stops the server cleanly and reads the control file. After a crash the server recovers as a
// standby, which keeps its WAL.
task<result<control_data>> stop_cleanly(server_controller& server, const rewind_plan& p) {
    auto stopped = co_await server.stop(stop_mode::fast, p.request.limit);
    if (!stopped) co_return std::move(stopped).error();
    auto control = co_await read_control_data(p.bin, p.data, program_limit);
    if (!control || cleanly_stopped(*control)) co_return control;
    auto started = co_await server.start_as_standby(p.request.limit);
    if (!started) co_return std::move(started).error();
    stopped = co_await server.stop(stop_mode::fast, p.request.limit);
    if (!stopped) co_return std::move(stopped).error();
    control = co_await read_control_data(p.bin, p.data, program_limit);
    if (control && !cleanly_stopped(*control)) {
        co_return error{
            errc::refused, "cannot rewind: PostgreSQL did not shut down cleanly",
            fmt::format(R"(The state in the control file is "{}".)", to_string(control->state)), "",
            error_kind::rewind_impossible};
    }
    co_return control;
}

result<void> check_hints(const control_data& control) {
    if (control.wal_log_hints || control.data_checksum_version != 0) return {};
    return error{errc::refused,
                 "cannot rewind: neither wal_log_hints nor data checksums are enabled",
                 "Without one of them, the WAL does not record every modified page.",
                 "To allow rewinds in future, set "
                 "wal_log_hints = on on all nodes, or enable data checksums with pg_checksums.",
                 error_kind::rewind_impossible};
}

// pg_rewind looks at the last checkpoint, and up to PostgreSQL 15 at nothing else.
task<result<control_data>> on_own_timeline(server_controller& server, const rewind_plan& p,
                                           control_data control) {
    constexpr int knows_both = 16;
    if (p.resumed || !checkpoint_is_behind(control)) co_return control;
    const auto version =
        co_await server.read_disk(async::job(data_directory_version, p.data), file_limit);
    if (!version) co_return version.error();
    if (*version >= knows_both) co_return control;
    auto written = co_await checkpoint_in_single_user_mode(server, p.request.limit);
    if (!written) co_return std::move(written).error();
    co_return co_await read_control_data(p.bin, p.data, program_limit);
}

// pg_rewind's "no rewind required" must be wrong then: this server has WAL beyond the fork.
bool must_rewind(const rewind_plan& p) {
    return p.fork.timeline != 0 &&
           std::max(p.control.checkpoint, p.control.min_recovery_end) > p.fork.fork;
}

task<result<std::vector<timeline_switch>>> own_history(local_server& server, const rewind_plan& p) {
    const auto found = std::make_shared<std::vector<timeline_switch>>();
    if (p.own_timeline <= 1) co_return *found;
    std::function<result<void>()> read = [data = p.data, timeline = p.own_timeline,
                                          found]() -> result<void> {
        auto lines = timeline_history(data, timeline);
        if (!lines) return std::move(lines).error();
        *found = std::move(*lines);
        return {};
    };
    if (auto done = co_await server.on_disk(std::move(read), p.request.limit); !done)
        co_return std::move(done).error();
    co_return std::move(*found);
}

// The fork, from both histories; from the request if the source's history is not available.
task<result<void>> find_where(local_server& server, rewind_plan& p) {
    p.own_timeline = std::max(p.control.timeline, p.control.min_recovery_end_timeline);
    p.fork.segment_size = p.control.wal_segment_size;
    auto source_timeline =
        co_await wait_for_timeline(p.request.source_conninfo, p.request.source_timeline,
                                   p.step_deadline(), p.request.waits_for);
    if (p.request.waits_for) p.request.waits_for("");
    if (!source_timeline) co_return std::move(source_timeline).error();
    p.own.timeline = p.own_timeline;
    p.source.timeline = *source_timeline;
    auto theirs = co_await read_history(p.request.source_conninfo, *source_timeline,
                                        std::min<duration>(p.request.limit, 10s));
    auto ours = co_await own_history(server, p);
    if (theirs && ours) {
        p.own.earlier = std::move(*ours);
        p.source.earlier = std::move(*theirs);
        if (const auto found = find_fork(p.own, p.source)) {
            p.fork.timeline = found->timeline;
            p.fork.fork = found->at;
        }
    } else if (p.request.fork.valid()) {
        p.fork.timeline = p.request.own_timeline != 0 ? p.request.own_timeline : p.own_timeline;
        p.fork.fork = p.request.fork;
        const timeline_switch left{p.fork.timeline, p.fork.fork, {}};
        if (p.own.timeline != p.fork.timeline) p.own.earlier = {left};
        if (p.source.timeline != p.fork.timeline) p.source.earlier = {left};
    } else {
        co_return theirs ? std::move(ours).error() : std::move(theirs).error();
    }
    co_return result<void>{};
}

task<result<void>> check_branch(local_server& server, const rewind_plan& p) {
    branch_question question;
    question.own = p.own;
    question.source = p.source;
    question.own_end = std::max(p.control.checkpoint, p.control.min_recovery_end);
    question.fork = p.fork.fork;
    question.segment_size = p.fork.segment_size;
    question.proven = p.request.proven;
    co_return co_await check_same_branch(server, p.request.source_conninfo, std::move(question),
                                         p.step_deadline());
}

// A rewound server cannot start until it has replayed the source's WAL from the fork on. pg_rewind
// does not check that this WAL still exists.
task<result<void>> check_source_wal(local_server& server, const rewind_plan& p) {
    if (p.resumed || !p.request.fork.valid()) co_return result<void>{};
    const auto archive =
        co_await server.read_disk(async::job(configured_restore_command, p.data), file_limit);
    if (!archive || !archive->empty()) co_return result<void>{};
    const auto control = co_await read_control_data(p.bin, p.data, program_limit);
    auto source = co_await open_source(p.request.source_conninfo, program_limit);
    if (!control || !source) co_return result<void>{};  // the later steps report that
    const auto lacks =
        co_await lacks_wal(**source, p.request.fork, control->wal_segment_size, program_limit);
    if (!lacks.value_or(false)) co_return result<void>{};
    co_return error{errc::refused, "cannot rewind the data directory",
                    fmt::format("The primary has removed the WAL that follows the divergence point "
                                "{}, and this node has no restore_command.",
                                to_string(p.request.fork)),
                    "", error_kind::rewind_impossible};
}

struct fetched_wal {
    std::uint64_t room = 0;  // in segments: half of the space that was free
    std::vector<std::filesystem::path> files{};
};

// Fetches up to `count` segments in the direction in which pg_rewind reads: back from the fork to
// the last common checkpoint, or forward from it. Only the first is certainly needed.
task<result<void>> fetch_segments(local_server& server, const rewind_plan& p, wal_segment next,
                                  unsigned count, fetched_wal& all) {
    const bool backwards = is_common(next, p.fork);
    for (unsigned fetched = 0; fetched < count && next.number > 0; ++fetched) {
        const auto path = p.data / "pg_wal" / segment_name(next, p.fork.segment_size);
        std::function<result<bool>()> look = [path] { return result<bool>(lies_there(path)); };
        const auto present = co_await server.read_disk(std::move(look), file_limit);
        result<void> got = error{errc::refused, "pg_rewind does not find it although it exists"};
        if (all.files.size() >= all.room)
            got = error{errc::refused, "the WAL would take more than half of the free disk space"};
        else if (!present.value_or(true))
            got = co_await fetch_segment(server, p.request.source_conninfo, next, p.fork,
                                         p.step_deadline());
        if (!got) co_return fetched == 0 ? got : result<void>();
        all.files.push_back(path);
        next.number = backwards ? next.number - 1 : next.number + 1;
    }
    co_return result<void>();
}

// pg_rewind stops at the first missing segment, and each rehearsal reads all earlier ones again.
task<result<rewind_outcome>> rehearse_with_wal(local_server& server, const rewind_plan& p,
                                               program_conninfo source, fetched_wal& all) {
    for (unsigned count = 1;; count = std::min(2 * count, fetched_at_once_max)) {
        auto ran = co_await run_without_links(server, p, source, rewind_run::rehearsal);
        if (!ran || ran->succeeded) co_return ran;
        const auto segment = missing_segment(ran->words, p.fork);
        if (!segment || segment->number == 0) co_return ran;
        const auto got = co_await fetch_segments(server, p, *segment, count, all);
        if (!got) {
            ran->cause = got.error().kind;
            ran->words +=
                fmt::format("\nWAL segment {} could not be fetched: {}",
                            segment_name(*segment, p.fork.segment_size), got.error().message);
            co_return ran;
        }
    }
}

// Fetched WAL is kept for the real run, if there will be one.
task<result<rewind_outcome>> rehearse(local_server& server, const rewind_plan& p,
                                      program_conninfo source) {
    std::function<result<std::uint64_t>()> measure = [wal = p.data / "pg_wal"] {
        std::error_code unknown;
        return result<std::uint64_t>(std::filesystem::space(wal, unknown).available);
    };
    const auto free = co_await server.read_disk(std::move(measure), file_limit);
    fetched_wal all{free.value_or(0) / 2 / p.fork.segment_size};
    auto ran = co_await rehearse_with_wal(server, p, std::move(source), all);
    if ((ran && ran->succeeded) || all.files.empty() || p.resumed) co_return ran;
    std::function<result<void>()> remove = [files = all.files, data = p.data] {
        for (const std::filesystem::path& file : files)
            if (auto gone = remove_tree(file); !gone) return gone;
        return drop_kept_wal(data);
    };
    const auto removed = co_await server.on_disk(std::move(remove), p.request.limit);
    if (!removed) co_return removed.error();
    co_return ran;
}

// The next attempt writes the blocks that came from another source again only if it begins no
// later.
result<void> check_earlier(const rewind_plan& p, const rewind_outcome& rehearsed) {
    const bool covers = rehearsed.needed && rehearsed.checkpoint.end <= p.earlier.checkpoint.end;
    if (!p.resumed || covers) return {};
    return error{
        errc::needs_person, "cannot complete the interrupted rewind",
        fmt::format("It started from the checkpoint at {}, but this source {}, so some blocks "
                    "would not be rewritten.",
                    to_string(p.earlier.checkpoint),
                    rehearsed.needed ? fmt::format("diverges later, at {}", to_string(p.fork.fork))
                                     : std::string("has not diverged from this server")),
        "", error_kind::rewind_impossible};
}

// The checkpoint on the last own timeline that reaches into its segment, where pg_rewind reads it.
// A promotion copies that segment, and renames the old one to ".partial" if the server archives.
wal_position checkpoint_file(const rewind_plan& p) {
    const std::uint64_t size = p.fork.segment_size;
    const auto has_checkpoint = [&](const auto& left) {
        return left.timeline == p.checkpoint.timeline;
    };
    if (std::none_of(p.own.earlier.begin(), p.own.earlier.end(), has_checkpoint))
        return p.checkpoint;
    for (const timeline_switch& left : p.own.earlier)
        if (left.end.value / size > p.checkpoint.end.value / size)
            return {left.timeline, p.checkpoint.end};
    return {p.own.timeline, p.checkpoint.end};
}

// Runs the rehearsal and evaluates it. False: no rewind is required.
task<result<bool>> find_whether(local_server& server, rewind_plan& p, program_conninfo source) {
    auto rehearsed = co_await rehearse(server, p, std::move(source));
    if (!rehearsed) co_return std::move(rehearsed).error();
    if (!rehearsed->succeeded) {
        co_return error{p.resumed ? errc::needs_person : errc::refused,
                        "cannot rewind the data directory", rehearsed->words, "", rehearsed->cause};
    }
    if (auto may = check_earlier(p, *rehearsed); !may) co_return std::move(may).error();
    if (!rehearsed->needed && must_rewind(p)) {
        co_return error{errc::refused, "cannot rewind the data directory",
                        fmt::format("pg_rewind reports that no rewind is required, but the local "
                                    "WAL extends past the divergence point {} on timeline {}.",
                                    to_string(p.fork.fork), p.fork.timeline),
                        "", error_kind::rewind_impossible};
    }
    if (!rehearsed->deletes.empty()) {
        const std::filesystem::path old = p.data / rehearsed->deletes;
        co_return error{
            p.resumed ? errc::needs_person : errc::refused, "cannot rewind the data directory",
            fmt::format(R"(pg_rewind would delete "{}", the old data saved by a clone.)",
                        old.string()),
            "Delete it if it is no longer needed, or move it out of the data directory."};
    }
    if (!rehearsed->needed || p.fork.timeline == 0) co_return rehearsed->needed;
    p.checkpoint = rehearsed->checkpoint;
    auto redo = co_await redo_of(p.bin, p.data / "pg_wal", checkpoint_file(p), p.fork.segment_size,
                                 std::min<duration>(p.request.limit, program_limit));
    if (!redo) co_return std::move(redo).error();
    p.redo = *redo;
    co_return true;
}

}  // namespace

task<result<void>> checkpoint_in_single_user_mode(server_controller& server, duration limit) {
    const std::filesystem::path data = server.settings().data_directory;
    const auto arguments = std::make_shared<std::string>();
    std::function<result<void>()> away = [data, arguments] {
        *arguments = start_arguments(data);
        return platform::remove_file_durably(data / "standby.signal");
    };
    if (auto removed = co_await server.on_disk(std::move(away), file_limit); !removed)
        co_return removed;

    // Through a shell, for two reasons: the arguments of the last start are quoted for one, and
    // standby.signal comes back even if this daemon dies meanwhile. The server reads an empty
    // standard input, and ends with a checkpoint.
    process::command what(
        {"/bin/sh", "-c",
         fmt::format(
             "\"$0\" --single -D \"$1\" {} -c wal_keep_size=1000000 -c max_slot_wal_keep_size=-1 "
             "-c archive_mode=off -c log_destination=stderr -c logging_collector=off template1; "
             "ended=$?; : >> \"$1/standby.signal\"; exit $ended",
             *arguments),
         (server.settings().bin_directory / "postgres").string(), data.string()});
    what.extra_env = {{"LC_ALL", "C"}};
    auto ran = co_await process::run_command(std::move(what), limit);

    if (auto put = co_await server.on_disk(async::job(put_standby_signal, data), file_limit); !put)
        co_return put;
    auto done = process::require_success(std::move(ran), "write a checkpoint in single-user mode");
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

task<result<rewind_outcome>> run_without_links(local_server& server, const rewind_plan& p,
                                               program_conninfo source, rewind_run how) {
    if (auto moved = co_await server.on_disk(async::job(set_links_aside, p.data), p.request.limit);
        !moved)
        co_return std::move(moved).error();
    auto ran = co_await run_pg_rewind(p.bin, p.data, std::move(source), how, p.request.stall_limit);
    // The source's reason may be in any language, so every failed login is tried this way.
    if (ran && !ran->succeeded && !ran->connected && !ran->touched) {
        auto relayed =
            co_await run_pg_rewind_relayed(server, p.request.state_directory,
                                           p.request.source_conninfo, how, p.request.stall_limit);
        if (relayed)
            ran = std::move(relayed);
        else
            ran->words += "\nA replication connection failed too: " + words_of(relayed.error());
    }
    if (auto moved = co_await server.on_disk(async::job(bring_links_back, p.data), links_limit);
        !moved)
        co_return std::move(moved).error();
    co_return ran;
}

task<result<bool>> plan_rewind(server_controller& server, rewind_plan& p, program_conninfo source) {
    if (auto kept = co_await check_source_wal(server, p); !kept) co_return std::move(kept).error();
    if (auto begun = co_await begin(server, p); !begun) co_return std::move(begun).error();
    auto control = co_await stop_cleanly(server, p);
    if (!control) co_return std::move(control).error();
    control = co_await on_own_timeline(server, p, *control);
    if (!control) co_return std::move(control).error();
    p.control = *control;
    if (auto able = check_hints(p.control); !able) co_return std::move(able).error();
    if (auto found = co_await find_where(server, p); !found) co_return std::move(found).error();
    if (auto same = co_await check_branch(server, p); !same) co_return std::move(same).error();
    co_return co_await find_whether(server, p, std::move(source));
}

}  // namespace repld::postgres
