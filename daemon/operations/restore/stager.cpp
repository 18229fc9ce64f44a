#include "operations/restore/stager.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>
#include <limits>
#include <system_error>

#include "api/restore.hpp"
#include "async/delay.hpp"
#include "core/quoting.hpp"
#include "core/upgrade.hpp"
#include "logging/redact.hpp"
#include "node/limits.hpp"
#include "operations/restore/archive_end.hpp"
#include "operations/restore/backups.hpp"
#include "operations/restore/first_data.hpp"
#include "operations/restore/journal.hpp"
#include "operations/restore/staging_dir.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/clone/clone_source.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/control/limits.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr duration restore_limit = std::chrono::hours(48);
constexpr duration restore_disk_limit = std::chrono::seconds(10);
constexpr duration appears_within = std::chrono::seconds(10);
constexpr duration restore_poll_least = std::chrono::milliseconds(50);
constexpr duration restore_poll_most = std::chrono::milliseconds(500);
constexpr int default_staging_port = 7433;

// "... restore file /x/base/1/1259 (88KB, 45.2%) checksum ..."
std::optional<double> percent_in(std::string_view line) {
    const auto sign = line.find("%)");
    if (sign == std::string_view::npos) return std::nullopt;
    const auto begin = line.rfind(' ', sign);
    if (begin == std::string_view::npos) return std::nullopt;
    try {
        return std::stod(std::string(line.substr(begin + 1, sign - begin - 1)));
    } catch (const std::exception&) {
        return std::nullopt;
    }
}

struct clear_on_exit {
    std::string& doing;
    ~clear_on_exit() { doing.clear(); }
};

constexpr duration list_limit = std::chrono::minutes(5);
constexpr duration names_limit = std::chrono::seconds(5);
constexpr std::size_t list_bytes_max = 16 * 1024 * 1024;
// More than the primary writes between two of its status reports.
constexpr std::uint64_t unreported_wal_max = std::uint64_t{1} << 30U;

error no_tool() {
    return {errc::configuration, "no backup tool is configured", "",
            "Set postgres.backup in repld.yaml, for example \"backup: {tool: pgbackrest, name: "
            "main}\", and restart repld."};
}

// The size of a backup's WAL may not be known. Then the restore is tried.
result<void> check_room(const restore_plan& plan) {
    const backup& first = plan.backups.front();
    const std::uint64_t wal = plan.replayed_bytes ? plan.wal_room_bytes.value_or(0) : 0;
    const std::uint64_t needed = first.bytes + wal;
    if (needed <= plan.free_bytes && !fills_the_disk(plan.free_bytes - needed)) return {};
    return error{
        errc::refused, fmt::format("not enough disk space to restore backup \"{}\"", first.label),
        fmt::format("The backup needs {} and its WAL up to {} more, and a reserve must remain, but "
                    "only {} is free in \"{}\".",
                    postgres::rounded_size(first.bytes), postgres::rounded_size(wal),
                    postgres::rounded_size(plan.free_bytes),
                    plan.place.root.parent_path().string()),
        "Choose a later backup with --backup, or another file system with --directory."};
}

// Empty if the cluster does not know the history of that timeline.
postgres::history_check history_of_timeline(const cluster_state* known, timeline_id timeline) {
    if (known == nullptr || !known->gave_out(timeline)) return {};
    cluster_state then;
    for (const timeline_entry& each : known->timelines)
        if (each.timeline <= timeline) then.timelines.push_back(each);
    return [then](const wal_position& end) -> std::string {
        // The cluster knows nothing of earlier timelines; an attempt decides.
        const bool older = end.timeline < then.timelines.front().timeline;
        return older || locate(then, end).is == lineage::relation::on_branch ? ""
                                                                             : "another timeline";
    };
}

constexpr duration journal_limit = std::chrono::seconds(10);
constexpr duration slow_disk_limit = std::chrono::minutes(5);
constexpr duration remove_limit = std::chrono::hours(1);
constexpr duration cancel_poll_interval = std::chrono::milliseconds(500);
constexpr duration room_poll_interval = std::chrono::milliseconds(100);
constexpr duration abandon_limit = std::chrono::seconds(60);
// A server needs room for a few segments of WAL to start.
constexpr std::uintmax_t full_below = 64 * 1024 * 1024;

// The least free space on the disks that a server writes to at its start.
result<std::uintmax_t> room_to_start(const fs::path& own) {
    std::uintmax_t least = std::numeric_limits<std::uintmax_t>::max();
    for (const fs::path& directory : {own, own / "pg_wal"}) {
        std::error_code failed;
        const auto room = fs::space(directory, failed);
        if (failed) return platform::path_error("use directory", directory, failed);
        least = std::min(least, room.available);
    }
    return least;
}

// The cluster's server may write to the same disk, and the size of a restore is only estimated.
task<error> until_nearly_full(async::disk_worker& disk, fs::path root) {
    for (bool full = false; !full;) {
        co_await async::delay(room_poll_interval);
        const auto room = co_await disk.run(
            async::job(free_for_restore, root, std::vector<linked_dir>()), journal_limit);
        full = room && fills_the_disk(*room);
    }
    co_return error{errc::refused, "stopped the restore because the disk was nearly full",
                    fmt::format("It was writing to \"{}\".", root.string()),
                    "Free some space, or choose another file system with --directory."};
}

// Empty: nothing that is known to exist, or that was written before the restore began.
std::string what_latest_lacks(const restore_options& options, lsn reached, bool archive_grew) {
    if (!options.unarchived.empty()) return options.unarchived;
    if (reached < options.must_reach)
        return fmt::format("recovery ended at {}, but the primary had written WAL up to {}",
                           to_string(reached), to_string(options.must_reach));
    if (archive_grew && !options.must_reach.valid())
        return fmt::format("recovery ended at {}, but the archive has one more WAL segment",
                           to_string(reached));
    return {};
}

error incomplete_latest(const std::string& lacks) {
    return {errc::refused, fmt::format("cannot restore to the latest commit: {}", lacks), "",
            "Check archive_command and postgres.backup, and try again. To do without those "
            "commits, add --accept-incomplete."};
}

}  // namespace

restore_stager::restore_stager(const node_services& node)
    : node_(node),
      disk_(async::disk_worker::last_limit, node.host.process.shared_threads),
      journal_(node.host.config.paths.state / "restored.json", decode_restore_journal,
               [this](std::function<result<void>()> job, duration limit) {
                   return on_disk(job, limit);
               }) {}

datadir_swap restore_stager::swap_of(const restore_journal& journal) const {
    return {node_.host.config.postgres->data_directory, journal.old_data,
            staging_dir{journal.place}.data(), journal.linked};
}

staging_server restore_stager::server_of(const restore_journal& journal) const {
    const config::postgres_section& own = *node_.host.config.postgres;
    staging_server s;
    s.place.root = journal.place;
    s.linked = journal.linked;
    s.own_data = own.data_directory;
    s.bin_directory = node_.server->instance().settings().bin_directory;
    s.socket_directory = node_.host.config.paths.run;
    s.port = journal.port;
    const auto local = postgres::conninfo::parse(node_.host.conninfo.local());
    s.user = local ? local->get("user").value_or("postgres") : "postgres";
    s.wal_command = wal_line(own.backup);
    s.target = journal.target;
    s.newest = journal.newest;
    s.own = journal.timeline;
    if (s.target.timeline == 0) s.target.timeline = journal.newest;
    return s;
}

void restore_stager::report(progress_reporter& progress, std::string step, std::string text) {
    doing_ = text;
    progress.at(std::move(step), std::move(text));
}

// The newest WAL is not archived yet, and a recovery to a time ends only at a later commit.
task<result<void>> restore_stager::archive_last_wal(restore_options& options,
                                                    progress_reporter& progress) {
    const cluster_state* const state = node_.cluster.state();
    if (state == nullptr) co_return result<void>();
    // PostgreSQL itself fails if it misses any other target.
    const bool wants_last_commit =
        options.target.is == restore_target::kind::latest &&
        (options.target.timeline == 0 || options.target.timeline == state->last_timeline());
    std::string why = "there is no primary that could archive its current WAL segment";
    if (node_.cluster.leader() != 0) {
        report(progress, "archive", "waiting for the primary's WAL to be archived");
        const api::archive_wal_request request;
        const auto archived = co_await node_.peers.call_leader(request);
        if (archived) {
            if (wants_last_commit) options.must_reach = parse_lsn(archived->lsn).value_or(lsn{});
            co_return result<void>();
        }
        // The data could not be put in place afterwards, which may be hours later.
        if (options.in_place) co_return as_refusal(archived);
        why = archived.error().message;
        node_.events.log.warning(
            fmt::format("the primary's latest WAL may not be in the archive: {} {}", why,
                        archived.error().detail));
    }
    if (!wants_last_commit) co_return result<void>();
    options.unarchived = fmt::format("the cluster's last commits are not in the archive: {}", why);
    if (options.accept_incomplete) co_return result<void>();
    co_return incomplete_latest(options.unarchived);
}

task<result<void>> restore_stager::run_tool(staging_server s, backup chosen,
                                            progress_reporter& progress) {
    const staging_dir& place = s.place;
    report(progress, "restore", fmt::format("restoring backup \"{}\"", chosen.label));
    const config::backup_section& tool = node_.host.config.postgres->backup;
    const std::string line =
        restore_line(tool, chosen, place.data(), place.tablespaces(), s.target.timeline);
    process::command what =
        process::shell_command("exec nice -n 10 /bin/sh -c " + shell_word(line));
    // cancel() finds the tool by this directory.
    what.working_dir = place.root;
    what.on_line = [&progress](std::string_view output) {
        if (const auto done = percent_in(output)) progress.percent(*done);
    };
    auto outcome = co_await process::run_command(std::move(what), restore_limit);
    const auto log = [file = place.log(),
                      text = fmt::format("repld: restore of backup \"{}\" to {}\n{}", chosen.label,
                                         describe(s.target),
                                         outcome ? logging::redact(outcome->output) : "")] {
        return platform::write_file_durably(file, text, 0600);
    };
    static_cast<void>(co_await on_disk(log, restore_disk_limit));
    const auto done = process::require_success(std::move(outcome),
                                               fmt::format("restore backup \"{}\"", chosen.label));
    if (done) co_return result<void>();
    error e = done.error();
    e.detail = logging::redact(e.detail);
    co_return e;
}

// Checks that the data is this cluster's, and prepares it for a start.
task<result<postgres::control_data>> restore_stager::verify_and_configure(staging_server s) {
    const auto restored =
        co_await postgres::read_control_data(s.bin_directory, s.place.data(), restore_disk_limit);
    if (!restored)
        co_return error{
            errc::refused, "the backup tool did not produce a data directory",
            restored.error().message + ". " + restored.error().detail,
            "It must restore into the given directory itself, not into a subdirectory."};
    const cluster_state* const known = node_.cluster.state();
    if (known != nullptr && restored->system_identifier != known->data_identifier()) {
        std::string hint;
        if (known->upgraded)
            hint = fmt::format(
                "If the backup predates the upgrade to PostgreSQL {}, restore it on another host; "
                "see \"Before a major upgrade\" in docs/design/restore.md.",
                known->upgraded->version);
        co_return error{errc::refused, "the restored data belongs to another cluster",
                        fmt::format("Its system identifier is {}, but this cluster's is {}.",
                                    restored->system_identifier, known->data_identifier()),
                        hint};
    }
    // The server needs room for prepared transactions when it leaves recovery.
    const std::string prepared = "max_prepared_transactions";
    postgres::limit_values wanted;
    if (restored->primary_limits.contains(prepared))
        wanted[prepared] = restored->primary_limits.at(prepared);
    // The limit on origins may have been raised since the backup.
    const int origins = node_.server->instance().settings().primary_origin_limit();
    const auto prepare = [s, wanted, origins, timeline = restored->timeline,
                          first = known == nullptr]() -> result<void> {
        if (auto early = check_backup_time(s); !early) return early;
        if (!first && timeline == s.target.timeline)
            if (auto supplied = supply_history(s, timeline); !supplied) return supplied;
        if (first)
            if (auto kept = keep_configuration(s.place); !kept) return kept;
        if (auto done = prepare_first_start(s); !done) return done;
        postgres::limit_values limits = postgres::required_origin_limit(s.place.data(), origins);
        limits.insert(wanted.begin(), wanted.end());
        const auto raised = postgres::raise_limits(s.place.data(), limits);
        return raised ? result<void>() : result<void>(raised.error());
    };
    const auto prepared_side = co_await on_disk(prepare, slow_disk_limit);
    if (!prepared_side) co_return prepared_side.error();
    co_return restored;
}

task<result<staging_status>> restore_stager::wait_for_target(staging_server s,
                                                             progress_reporter& progress) {
    const boot_time begun = platform::boot_now();
    const boot_time deadline = begun + restore_limit;
    // pg_ctl returns before there is a sign of the postmaster.
    const boot_time appears = begun + appears_within;
    bool has_run = false;
    while (platform::boot_now() < deadline && !cancelled_) {
        const auto seen = co_await observe_staging_server(disk_, s);
        has_run = has_run || seen.has_value() || seen.error().kind == error_kind::missed_target;
        const bool ended = !seen && seen.error().code == errc::refused;
        if (ended && (has_run || platform::boot_now() >= appears)) co_return seen.error();
        if (seen && seen->ready) co_return seen;
        report(progress, "replay",
               fmt::format("replaying WAL{}",
                           (seen && !seen->recovers.empty() ? ": " + seen->recovers : "")));
        const duration waited = platform::boot_now() - begun;
        const duration pause = std::clamp(waited / 10, restore_poll_least, restore_poll_most);
        co_await async::delay(pause);
    }
    co_return error{errc::timed_out, fmt::format("the restored server did not reach {} in time",
                                                 describe(s.target))};
}

task<result<restore_stager::attempt>> restore_stager::restore_from(staging_server s, backup chosen,
                                                                   progress_reporter& progress) {
    auto done = co_await run_tool(s, std::move(chosen), progress);
    if (!done) co_return done.error();
    const auto control = co_await verify_and_configure(s);
    if (!control) co_return control.error();
    done = co_await start_staging_server(disk_, s);
    if (!done) co_return done.error();
    const auto reached = co_await wait_for_target(s, progress);
    if (!reached) co_return reached.error();
    done = co_await keep_all_wal(disk_, s);
    if (!done) co_return done.error();
    std::vector<timeline_id> adopted;
    if (node_.cluster.state() != nullptr)
        for (const timeline_entry& each : node_.cluster.state()->timelines)
            if (each.restored) adopted.push_back(each.timeline);
    const auto end = co_await examine_recovery(disk_, s, *control, std::move(adopted));
    if (!end) co_return end.error();
    result<bool> grown = false;
    if (s.target.is == restore_target::kind::latest) {
        report(progress, "verify", "checking that the archive has no later WAL");
        const wal_position last{end->timeline, reached->reached};
        grown = co_await check_archive_end(disk_, s, last, *control);
    }
    if (!grown) co_return grown.error();
    co_return attempt{reached->last_commit, *end, *grown, reached->reached};
}

task<result<timeline_id>> restore_stager::stage_planned(restore_options options,
                                                        progress_reporter& progress) {
    const auto planned = co_await plan(options);
    if (!planned) co_return planned.error();
    restore_journal own;
    own.place = planned->place.root;
    own.linked = planned->linked;
    own.port = options.port != 0 ? options.port : default_staging_port;
    own.by = options.by;
    own.target = options.target;
    if (node_.cluster.state() != nullptr) {
        own.newest = node_.cluster.state()->last_timeline();
        const auto highest = co_await highest_timeline();
        if (!highest) co_return highest.error();
        // Leaves one number out. A server that is promoted by hand takes it.
        own.timeline = *highest + 2;
    }
    std::optional<error> why;
    for (const backup& each : planned->backups) {
        if (cancelled_) co_return error{errc::failed_undone, "the restore was cancelled"};
        own.backup = each.label;
        own.bad_pages = each.bad_pages;
        auto done = co_await write_journal(own);
        staging_server s = server_of(own);
        s.target.timeline = planned->timeline;
        const auto make_place = [s] { return create_staging_dirs(s.place, s.linked); };
        if (done) done = co_await on_disk(make_place, restore_disk_limit);
        if (!done) {
            static_cast<void>(co_await journal_.remove(journal_limit));
            co_return done.error();
        }
        using asio::experimental::awaitable_operators::operator||;
        auto either = restore_from(s, each, progress) || until_nearly_full(disk_, own.place);
        auto first = co_await std::move(either);
        auto made = first.index() == 0 ? std::get<0>(first) : result<attempt>(std::get<1>(first));
        if (made && made->end.follow_instead != 0 && options.target.timeline == 0) {
            done = co_await remove_files(own);
            if (!done) co_return done.error();
            co_return made->end.follow_instead;
        }
        if (made) {
            own.incomplete = what_latest_lacks(options, made->reached, made->archive_grew);
            if (!own.incomplete.empty() && !options.accept_incomplete)
                made = incomplete_latest(own.incomplete);
        }
        if (made) {
            own.ready = true;
            own.reached_timeline = made->end.timeline;
            own.last_commit = made->last_commit;
            own.archive_grew = made->archive_grew;
            done = co_await write_journal(own);
            if (done) co_return timeline_id{0};
            // A slow disk may still complete the write.
            if (done.error().code == errc::timed_out) co_return done.error();
            // The data has filled the disk.
            made = done.error();
        }
        // If no backup leads there, the newest one has the most useful reason.
        if (!why || made.error().kind != error_kind::missed_target) why = made.error();
        report(progress, "remove", "removing the files of the failed attempt");
        const auto removed = co_await remove_files(own);
        if (!removed)
            why->detail +=
                fmt::format(" Could not remove the restored files: {}.", removed.error().message);
        if (cancelled_) co_return error{errc::failed_undone, "the restore was cancelled"};
        if (!removed || made.error().kind != error_kind::missed_target) break;
    }
    if (why->hint.empty() && why->code == errc::refused)
        why->hint = other_histories_hint(options.target);
    why->hint +=
        fmt::format("{}The log is in \"{}\".", why->hint.empty() ? "" : " ", log_file().string());
    co_return *why;
}

result<void> restore_stager::check_idle() const {
    if (!busy()) return {};
    return error{errc::refused, "a restore is already in progress on this node", doing_ + ".",
                 "Run \"replctl cluster restore --inspect --end\" to cancel it."};
}

task<result<void>> restore_stager::stage(restore_options options, progress_reporter& progress) {
    if (auto idle = check_idle(); !idle) co_return idle;
    doing_ = "starting";
    const clear_on_exit mark{doing_};
    cancelled_ = false;
    const auto existing = co_await read_journal();
    if (!existing) co_return existing.error();
    if (existing->has_value())
        co_return error{errc::refused, "restored data already exists on this node",
                        fmt::format("It was restored to {} in \"{}\".",
                                    describe((*existing)->target), (*existing)->place.string()),
                        "Run \"replctl cluster restore --inspect --end\" to remove it."};
    const auto archived = co_await archive_last_wal(options, progress);
    if (!archived) co_return archived;
    for (;;) {
        report(progress, "plan", "looking for a backup");
        const auto instead = co_await stage_planned(options, progress);
        if (!instead) co_return instead.error();
        if (*instead == 0) co_return result<void>();
        if (options.follow != 0 && *instead >= options.follow)
            co_return error{
                errc::refused,
                fmt::format("cannot determine the timeline of {}", describe(options.target)),
                "The history files in the archive contradict each other.",
                "Specify the timeline with --timeline."};
        node_.events.log.warning(
            fmt::format("{} is on a timeline that an earlier restore replaced; restoring again "
                        "along timeline {}",
                        describe(options.target), *instead));
        options.follow = *instead;
    }
}

task<result<timeline_id>> restore_stager::highest_timeline() {
    const auto read = [own = node_.host.config.postgres->data_directory] {
        return result<timeline_id>(postgres::newest_history(own));
    };
    const auto newest = co_await on_disk(read, restore_disk_limit);
    if (!newest) co_return newest.error();
    timeline_id highest = std::max(node_.cluster.state()->highest_reserved(), *newest);
    for (const member& m : node_.cluster.state()->members)
        if (const node_status* seen = node_.peers.status(m.id))
            highest = std::max(highest, seen->timeline);
    co_return highest;
}

task<result<std::vector<backup>>> restore_stager::list_backups() {
    const config::backup_section& tool = node_.host.config.postgres->backup;
    if (tool.tool == config::backup_tool::none) co_return no_tool();
    process::command what = process::shell_command(list_line(tool));
    what.output_limit = list_bytes_max;
    const auto listed =
        co_await postgres::program_output(std::move(what), "list the backups", list_limit);
    if (!listed) co_return listed.error();
    wanted_data wanted;
    if (node_.cluster.state() != nullptr)
        wanted.system_identifier = node_.cluster.state()->data_identifier();
    const fs::path programs = node_.server->instance().settings().bin_directory;
    const auto major = co_await postgres::server_programs_version(programs, names_limit);
    if (major) wanted.major = *major;
    co_return parse_backups(*listed, wanted);
}

std::string restore_stager::other_histories_hint(const restore_target& target) const {
    if (node_.cluster.state() == nullptr || target.timeline != 0) return {};
    const std::vector<timeline_id> replaced = replaced_timelines(*node_.cluster.state());
    if (replaced.empty()) return {};
    return fmt::format(
        "If the target is on a timeline that an earlier restore replaced, add --timeline {}.",
        fmt::join(replaced, " or --timeline "));
}

// Refuses a timeline or a position that the cluster has never reached.
task<result<void>> restore_stager::check_target(restore_target target) {
    if (node_.cluster.state() == nullptr) co_return result<void>();
    const auto highest = co_await highest_timeline();
    if (!highest) co_return highest.error();
    // A server that was promoted by hand takes the next number.
    if (target.timeline > *highest + 1)
        co_return error{errc::refused, fmt::format("timeline {} does not exist", target.timeline),
                        fmt::format("The cluster's newest timeline is {}.", *highest)};
    const bool present =
        target.timeline == 0 || target.timeline == node_.cluster.state()->last_timeline();
    const node_status* const primary = node_.peers.status(node_.cluster.leader());
    if (target.is != restore_target::kind::position || !present || primary == nullptr ||
        !primary->receive.valid())
        co_return result<void>();
    lsn end = primary->receive;
    std::uint64_t unknown = unreported_wal_max;
    if (node_.cluster.leads()) {
        const auto now = co_await node_.server->instance().query_value(
            "SELECT pg_catalog.pg_current_wal_insert_lsn()::text", names_limit);
        if (const auto exact = now ? parse_lsn(*now) : std::nullopt) {
            end = *exact;
            unknown = 0;
        }
    }
    if (target.position.value <= end.value + unknown) co_return result<void>();
    co_return error{errc::refused, fmt::format("cannot restore to {}", describe(target)),
                    fmt::format("The primary's WAL ends at {}.", to_string(end)),
                    other_histories_hint(target)};
}

task<result<timeline_id>> restore_stager::timeline_to_follow(restore_options options) {
    if (options.target.timeline != 0) co_return options.target.timeline;
    if (options.follow != 0 || node_.cluster.state() == nullptr) co_return options.follow;
    timeline_id then = 0;
    if (options.target.is == restore_target::kind::time) {
        const auto read = [own = node_.host.config.postgres->data_directory,
                           time = options.target.time_us] {
            return result<timeline_id>(timeline_at(read_takeovers(own), time));
        };
        const auto found = co_await on_disk(read, postgres::file_limit);
        if (!found) co_return found;
        then = *found;
    }
    co_return then != 0 ? then : node_.cluster.state()->last_timeline();
}

// The names of the tablespaces by OID. Without them all are restored into one directory.
task<std::map<std::string, std::string>> restore_stager::tablespace_names() {
    std::map<std::string, std::string> names;
    const auto rows = co_await node_.server->instance().query_value(
        "SELECT coalesce(pg_catalog.json_object_agg(oid, spcname), '{}')::text"
        " FROM pg_catalog.pg_tablespace",
        names_limit);
    const json found = rows ? json::parse(*rows, nullptr, false) : json();
    if (found.is_object())
        for (const auto& [oid, name] : found.items()) names[oid] = name.get<std::string>();
    co_return names;
}

// The setting of the server here. As a rule the members have the same value.
task<std::optional<std::uint64_t>> restore_stager::max_wal_size() {
    const auto bytes = co_await node_.server->instance().query_value(
        "SELECT pg_catalog.pg_size_bytes(pg_catalog.current_setting('max_wal_size'))::text",
        names_limit);
    std::optional<std::uint64_t> found;
    if (bytes) found = std::strtoull(bytes->c_str(), nullptr, 10);
    co_return found;
}

task<result<restore_plan>> restore_stager::plan(restore_options options) {
    const auto possible = co_await check_target(options.target);
    if (!possible) co_return possible.error();
    auto known = co_await list_backups();
    if (!known) co_return known.error();
    const auto timeline = co_await timeline_to_follow(options);
    if (!timeline) co_return timeline.error();
    const bool in_cluster = node_.cluster.state() != nullptr;
    const postgres::history_check history = history_of_timeline(node_.cluster.state(), *timeline);
    auto usable = choose_backups(*known, options.target, options.backup, history);
    if (!usable) co_return usable.error();
    restore_plan plan;
    plan.backups = std::move(*usable);
    plan.timeline = *timeline;
    const fs::path own = node_.host.config.postgres->data_directory;
    const config::backup_section& tool = node_.host.config.postgres->backup;
    const auto names = co_await tablespace_names();
    const auto locate_staging = [plan, own, tool, names, in_cluster,
                                 directory = options.directory]() -> result<restore_plan> {
        restore_plan found = plan;
        found.place.root = directory.empty() ? staging_path_for(own) : directory / "repld-restore";
        if (postgres::has_tablespaces(own) && !places_tablespaces(tool))
            return error{errc::configuration, "PostgreSQL on this host has tablespaces",
                         "postgres.backup.restore in repld.yaml would overwrite them.",
                         "Make it restore tablespaces into the directory %t."};
        if (in_cluster && directory.empty() && places_tablespaces(tool)) {
            auto placed = place_tablespaces(own, names);
            if (!placed) return placed.error();
            found.linked = std::move(*placed);
        }
        const auto room = free_for_restore(found.place.root.parent_path(), found.linked);
        if (!room) return room.error();
        found.free_bytes = *room;
        return found;
    };
    auto found = co_await on_disk(locate_staging, postgres::file_limit);
    if (!found) co_return found.error();
    const backup& first = found->backups.front();
    wal_moment now{platform::realtime_since_epoch() / std::chrono::microseconds(1), {}};
    // Positions of different histories cannot be compared.
    if (in_cluster && *timeline == node_.cluster.state()->last_timeline())
        now.position = node_.server->last().wal_end;
    const auto at = estimate_position(*known, options.target, now);
    if (at && first.stop.end.valid() && *at >= first.stop.end)
        found->replayed_bytes = at->value - first.stop.end.value;
    if (at && now.position >= *at) found->later_bytes = now.position.value - at->value;
    const auto between = co_await max_wal_size();
    found->wal_room_bytes = room_for_wal(found->replayed_bytes, between);
    if (auto room = check_room(*found); !room) co_return room.error();
    co_return found;
}

fs::path restore_stager::log_file() const {
    return node_.host.config.paths.state / "restore.log";
}

task<result<std::optional<restore_journal>>> restore_stager::read_journal() {
    return journal_.read(journal_limit);
}

task<result<void>> restore_stager::write_journal(restore_journal journal) {
    return journal_.write(std::move(journal), journal_limit);
}

task<result<void>> restore_stager::force_journal(restore_journal journal) {
    const auto written = co_await journal_.write(journal, slow_disk_limit);
    if (written || journal.inspected) co_return written;
    // A running server keeps removed files open, so their space is not freed before it ends.
    const auto stopped = co_await stop_staging_server(disk_, server_of(journal), "immediate");
    if (!stopped) co_return written;
    co_return co_await write_making_room(journal_, journal, disk_);
}

task<result<void>> write_making_room(const journal_file<restore_journal>& file,
                                     restore_journal journal, async::disk_worker& disk) {
    auto done = co_await file.write(journal, remove_limit);
    if (done || done.error().kind != error_kind::disk_full) co_return done;
    std::function<result<void>()> job = [place = staging_dir{journal.place}] {
        return free_staged_space(place);
    };
    done = co_await disk.run(std::move(job), remove_limit);
    if (done) done = co_await file.write(journal, remove_limit);
    co_return done;
}

task<result<void>> restore_stager::free_space(restore_journal journal) {
    if (journal.inspected)
        co_return error{errc::refused,
                        "the restored data may have been modified during inspection"};
    const staging_server s = server_of(journal);
    auto done = co_await stop_staging_server(disk_, s, "immediate");
    if (!done) co_return done;
    const auto work = [s]() -> result<void> {
        const auto room = room_to_start(s.own_data);
        if (!room) return room.error();
        if (*room >= full_below)
            return error{errc::refused,
                         fmt::format("no file system of \"{}\" is full", s.own_data.string())};
        return free_staged_space(s.place, s.linked);
    };
    co_return co_await on_disk(work, remove_limit);
}

task<result<void>> restore_stager::stop_server(restore_journal journal) {
    co_return co_await stop_staging_server(disk_, server_of(journal), "fast");
}

task<result<void>> restore_stager::restart_server(restore_journal journal) {
    const staging_server s = server_of(journal);
    const auto seen = co_await observe_staging_server(disk_, s);
    if (seen) co_return result<void>();
    if (seen.error().code != errc::refused) co_return seen.error();
    const auto prepare = [s] { return prepare_restart(s); };
    const auto prepared = co_await on_disk(prepare, journal_limit);
    if (!prepared) co_return prepared;
    co_return co_await start_staging_server(disk_, s);
}

task<result<staging_status>> restore_stager::observe(restore_journal journal) {
    co_return co_await observe_staging_server(disk_, server_of(journal));
}

task<result<bool>> restore_stager::is_staged_at(restore_target target) {
    const auto found = co_await read_journal();
    if (!found) co_return found.error();
    if (!found->has_value()) co_return false;
    const restore_journal& journal = **found;
    target.typed = journal.target.typed;
    if (!journal.ready || journal.target != target) co_return false;
    const auto seen = co_await observe(journal);
    co_return seen && seen->ready;
}

task<result<void>> restore_stager::remove_files(restore_journal journal) {
    auto done = co_await stop_staging_server(disk_, server_of(journal), "immediate");
    if (!done) co_return done;
    const auto check = [root = journal.place] { return check_removable(root); };
    done = co_await on_disk(check, journal_limit);
    if (!done) co_return done;
    const auto save = [place = server_of(journal).place, kept = log_file()] {
        return save_staging_log(place, kept);
    };
    const auto saved = co_await on_disk(save, journal_limit);
    if (!saved)
        node_.events.log.warning(
            fmt::format("could not save the restore log: {}", saved.error().message));
    std::vector<std::string> words = staged_directories(server_of(journal).place, journal.linked);
    words.insert(words.begin(), {"rm", "-rf", "--"});
    process::command what(std::move(words));
    std::string purpose = fmt::format("remove \"{}\"", journal.place.string());
    done = co_await postgres::run_program(std::move(what), std::move(purpose), remove_limit);
    if (!done) co_return done;
    co_return co_await journal_.remove(journal_limit);
}

task<result<void>> restore_stager::cancel(duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    cancelled_ = busy();
    while (busy()) {
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out, "could not cancel the restore in time", doing_ + "."};
        const auto found = co_await read_journal();
        if (!found) co_return found.error();
        if (found->has_value()) {
            const auto end_tool = [root = (*found)->place] { return terminate_children_in(root); };
            static_cast<void>(co_await on_disk(end_tool, journal_limit));
        }
        co_await async::delay(cancel_poll_interval);
    }
    co_return result<void>();
}

task<result<void>> restore_stager::remove() {
    const bool was_busy = busy();
    const auto cancelled = co_await cancel(abandon_limit);
    if (!cancelled) co_return cancelled;
    const auto found = co_await read_journal();
    if (!found) co_return found.error();
    if (found->has_value()) co_return co_await remove_files(**found);
    if (was_busy) co_return result<void>();
    co_return error{errc::refused, "there is no restored data on this node"};
}

}  // namespace repld
