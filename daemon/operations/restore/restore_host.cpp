#include "operations/restore/restore_host.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <system_error>

#include "logging/redact.hpp"
#include "operations/restore/backup_tool.hpp"
#include "operations/restore/first_data.hpp"
#include "operations/restore/restored_standbys.hpp"
#include "operations/restore/tablespaces.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_limits.hpp"
#include "process/runner.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr duration restore_limit = std::chrono::hours(48);
constexpr duration restore_disk_limit = std::chrono::seconds(10);
constexpr duration wal_limit = std::chrono::seconds(75);
constexpr duration appears_within = std::chrono::seconds(10);
constexpr duration side_look_interval = std::chrono::milliseconds(500);
constexpr int side_port = 7433;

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

struct busy_mark {
    std::string& doing;
    ~busy_mark() { doing.clear(); }
};

}  // namespace

side_server restore_host::server_of(const restore_note& note) const {
    const config::postgres_section& own = *here_.config.postgres;
    side_server s;
    s.place.root = note.place;
    s.linked = note.linked;
    s.own_data = own.data_directory;
    s.bin_directory = here_.server->server().settings().bin_directory;
    s.socket_directory = here_.config.paths.run;
    s.port = note.port;
    const auto local = postgres::conninfo::parse(here_.conninfo.local());
    s.user = local ? local->get("user").value_or("postgres") : "postgres";
    s.wal_command = wal_line(own.backup);
    s.target = note.target;
    s.newest = note.newest;
    s.own = note.timeline;
    if (s.target.timeline == 0) s.target.timeline = note.newest;
    return s;
}

void restore_host::say(step_teller& tell, std::string step, std::string text) {
    doing_ = text;
    tell.at(std::move(step), std::move(text));
}

// The newest WAL is not archived yet, and a recovery to a time ends only at a later commit.
task<result<void>> restore_host::close_wal(step_teller& tell) {
    if (here_.leader() == 0) co_return result<void>();
    say(tell, "archive", "waits until the primary's WAL is in the archive");
    json nothing = json::object();
    const json reply =
        co_await here_.ask_leader("wal close", std::move(nothing), net::progress_sink(), wal_limit);
    co_return outcome_of(reply);
}

task<result<void>> restore_host::run_tool(side_server s, backup chosen, step_teller& tell) {
    const side_place& place = s.place;
    say(tell, "restore", "restores backup \"" + chosen.label + "\"");
    const config::backup_section& tool = here_.config.postgres->backup;
    process::command what =
        process::shell_command("exec nice -n 10 /bin/sh -c " +
                               shell_word(restore_line(tool, chosen, place.data(),
                                                       place.tablespaces(), s.target.timeline)));
    // drop() finds the tool by this directory.
    what.working_dir = place.root;
    what.on_line = [&tell](std::string_view line) {
        if (const auto done = percent_in(line)) tell.percent(*done);
    };
    auto outcome = co_await process::run_command(std::move(what), restore_limit);
    std::function<result<void>()> log =
        [file = place.log(),
         text = fmt::format("repld: restore of backup \"{}\" to {}\n{}", chosen.label,
                            describe(s.target), outcome ? logging::redact(outcome->output) : "")] {
            return platform::write_file_durably(file, text, 0600);
        };
    static_cast<void>(co_await disk_.run(std::move(log), restore_disk_limit));
    const auto done =
        process::require_success(std::move(outcome), "restore backup \"" + chosen.label + "\"");
    if (done) co_return result<void>();
    error e = done.error();
    e.detail = logging::redact(e.detail);
    co_return e;
}

// Checks that the data are this cluster's, and makes them ready for a start.
task<result<postgres::control_data>> restore_host::judge(side_server s) {
    const auto restored =
        co_await postgres::read_control_data(s.bin_directory, s.place.data(), restore_disk_limit);
    if (!restored)
        co_return error{errc::refused, "the backup tool has restored no data directory",
                        restored.error().message + ". " + restored.error().detail,
                        "It has to restore to the folder itself, not to one in it."};
    const cluster_state* const known = here_.state();
    if (known != nullptr && restored->system_identifier != known->data_identifier()) {
        std::string hint;
        if (known->upgraded)
            hint = "If the backup is older than the upgrade to PostgreSQL " +
                   std::to_string(known->upgraded->version) +
                   ", restore it on another host, as docs/restore.md tells.";
        co_return error{errc::refused, "the restored data are another cluster's",
                        "Their system identifier is " +
                            std::to_string(restored->system_identifier) + ", this cluster's is " +
                            std::to_string(known->data_identifier()) + ".",
                        hint};
    }
    // The server needs room for prepared transactions when it leaves recovery.
    const std::string prepared = "max_prepared_transactions";
    postgres::limit_values wanted;
    if (restored->primary_limits.contains(prepared))
        wanted[prepared] = restored->primary_limits.at(prepared);
    std::function<result<void>()> prepare = [s, wanted,
                                             first = known == nullptr]() -> result<void> {
        if (auto early = check_backup_time(s); !early) return early;
        if (first)
            if (auto kept = keep_configuration(s.place); !kept) return kept;
        if (auto done = prepare_side(s); !done) return done;
        const auto raised = postgres::raise_limits(s.place.data(), wanted);
        return raised ? result<void>() : result<void>(raised.error());
    };
    const auto prepared_side = co_await disk_.run(std::move(prepare), restore_disk_limit);
    if (!prepared_side) co_return prepared_side.error();
    co_return restored;
}

task<result<side_view>> restore_host::wait_for_target(side_server s, step_teller& tell) {
    const boot_time deadline = platform::boot_now() + restore_limit;
    // pg_ctl returns before there is a sign of the postmaster.
    const boot_time appears = platform::boot_now() + appears_within;
    bool has_run = false;
    asio::steady_timer pause(here_.loop);
    while (platform::boot_now() < deadline && !given_up_) {
        const auto seen = co_await look_at_side(disk_, s);
        has_run = has_run || seen.has_value() || seen.error().kind == error_kind::missed_target;
        const bool ended = !seen && seen.error().code == errc::refused;
        if (ended && (has_run || platform::boot_now() >= appears)) co_return seen.error();
        if (seen && seen->ready) co_return seen;
        say(tell, "replay",
            "replays WAL" + (seen && !seen->recovers.empty() ? ": " + seen->recovers : ""));
        pause.expires_after(side_look_interval);
        co_await pause.async_wait(as_result);
    }
    co_return error{errc::timed_out, "the restored server does not reach " + describe(s.target)};
}

task<result<restore_host::attempt>> restore_host::restore_from(side_server s, backup chosen,
                                                               step_teller& tell) {
    auto done = co_await run_tool(s, std::move(chosen), tell);
    if (!done) co_return done.error();
    const auto control = co_await judge(s);
    if (!control) co_return control.error();
    done = co_await start_side(disk_, s);
    if (!done) co_return done.error();
    const auto reached = co_await wait_for_target(s, tell);
    if (!reached) co_return reached.error();
    done = co_await keep_all_wal(disk_, s);
    if (!done) co_return done.error();
    std::vector<timeline_id> adopted;
    if (here_.state() != nullptr)
        for (const timeline_entry& each : here_.state()->timelines)
            if (each.restored) adopted.push_back(each.timeline);
    const auto end = co_await examine_recovery(disk_, s, *control, std::move(adopted));
    if (!end) co_return end.error();
    co_return attempt{reached->last_commit, *end};
}

task<result<timeline_id>> restore_host::make_planned(restore_wish wish, step_teller& tell) {
    const auto planned = co_await plan(wish);
    if (!planned) co_return planned.error();
    restore_note own;
    own.place = planned->place.root;
    own.linked = planned->linked;
    own.port = wish.port != 0 ? wish.port : side_port;
    own.by = wish.by;
    own.target = wish.target;
    if (here_.state() != nullptr) {
        own.newest = here_.state()->last_timeline();
        const auto highest = co_await highest_timeline();
        if (!highest) co_return highest.error();
        // Leaves one number out, as an election does. A server that is promoted by hand takes it.
        own.timeline = *highest + 2;
    }
    std::optional<error> why;
    for (const backup& each : planned->backups) {
        if (given_up_) co_return error{errc::failed_undone, "the restore was given up"};
        own.backup = each.label;
        own.bad_pages = each.bad_pages;
        auto done = co_await write(own);
        side_server s = server_of(own);
        s.target.timeline = planned->timeline;
        std::function<result<void>()> make_place = [s] {
            return make_all_folders(s.place, s.linked);
        };
        if (done) done = co_await disk_.run(std::move(make_place), restore_disk_limit);
        if (!done) {
            static_cast<void>(co_await forget());
            co_return done.error();
        }
        auto made = co_await restore_from(s, each, tell);
        if (made && made->end.follow_instead != 0 && wish.target.timeline == 0) {
            done = co_await remove_files(own);
            if (!done) co_return done.error();
            co_return made->end.follow_instead;
        }
        if (made) {
            own.ready = true;
            own.reached_timeline = made->end.timeline;
            own.last_commit = made->last_commit;
            done = co_await write(own);
            if (done) co_return timeline_id{0};
            // A slow disk may take the note later.
            if (done.error().code == errc::timed_out) co_return done.error();
            // The data have filled the disk.
            made = done.error();
        }
        // If no backup leads there, the newest one has the most useful reason.
        if (!why || made.error().kind != error_kind::missed_target) why = made.error();
        say(tell, "remove", "removes the files that were restored in vain");
        const auto removed = co_await remove_files(own);
        if (!removed) why->detail += " Files are left: " + removed.error().message + ".";
        if (given_up_) co_return error{errc::failed_undone, "the restore was given up"};
        if (!removed || made.error().kind != error_kind::missed_target) break;
    }
    if (why->hint.empty() && why->code == errc::refused)
        why->hint = other_histories_hint(wish.target);
    why->hint +=
        fmt::format("{}The log is in \"{}\".", why->hint.empty() ? "" : " ", log_file().string());
    co_return *why;
}

task<result<void>> restore_host::make(restore_wish wish, net::progress_sink progress) {
    if (!doing_.empty())
        co_return error{errc::refused, "this node restores already", doing_ + ".",
                        "\"replctl cluster restore --inspect --end\" gives it up."};
    doing_ = "begins";
    const busy_mark busy{doing_};
    given_up_ = false;
    step_teller tell(here_.loop.get_executor(), std::move(progress));
    const auto there = co_await note();
    if (!there) co_return there.error();
    if (there->has_value())
        co_return error{errc::refused, "there are restored data already",
                        describe((*there)->target) + ", in \"" + (*there)->place.string() + "\".",
                        "\"replctl cluster restore --inspect --end\" removes them."};
    const auto archived = co_await close_wal(tell);
    // The data could not be put in place afterwards, which may be hours later.
    if (!archived && wish.in_place) co_return archived;
    if (!archived)
        here_.log.warning(fmt::format("the primary's last WAL may not be in the archive: {} {}",
                                      archived.error().message, archived.error().detail));
    for (;;) {
        say(tell, "plan", "looks for a backup");
        const auto instead = co_await make_planned(wish, tell);
        if (!instead) co_return instead.error();
        if (*instead == 0) co_return result<void>();
        if (wish.follow != 0 && *instead >= wish.follow)
            co_return error{errc::refused,
                            "cannot determine the timeline of " + describe(wish.target),
                            "The history files in the archive contradict each other.",
                            "Name the timeline with --timeline."};
        here_.log.warning(
            fmt::format("{} is in a history that an earlier restore replaced; restoring again "
                        "along timeline {}",
                        describe(wish.target), *instead));
        wish.follow = *instead;
    }
}

task<result<timeline_id>> restore_host::highest_timeline() {
    std::function<result<timeline_id>()> read = [own = here_.config.postgres->data_directory] {
        return result<timeline_id>(postgres::newest_history(own));
    };
    const auto newest = co_await disk_.run(std::move(read), restore_disk_limit);
    if (!newest) co_return newest.error();
    timeline_id highest = std::max(here_.state()->last_timeline(), *newest);
    for (const member& m : here_.state()->members)
        if (const node_status* seen = here_.board.find(m.id))
            highest = std::max(highest, seen->timeline);
    co_return highest;
}

}  // namespace repld
