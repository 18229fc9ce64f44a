// The plan of restore_host: the timeline, the backups and the room.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>

#include "logging/redact.hpp"
#include "operations/restore/backup_tool.hpp"
#include "operations/restore/restore_host.hpp"
#include "operations/restore/tablespaces.hpp"
#include "postgres/clone/clone_source.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr duration list_limit = std::chrono::minutes(5);
constexpr duration names_limit = std::chrono::seconds(5);
constexpr std::size_t list_bytes_max = 16 * 1024 * 1024;
// More than the primary writes between two of its status reports.
constexpr std::uint64_t unreported_wal_max = std::uint64_t{1} << 30U;

error no_tool() {
    return {errc::configuration, "repld does not know where this cluster's backups are", "",
            "Set postgres.backup in repld.yaml, as in \"backup: {tool: pgbackrest, name: main}\"."};
}

// The size of a backup's WAL may not be known. Then the restore is tried.
result<void> check_room(const restore_plan& plan) {
    const backup& first = plan.backups.front();
    const std::uint64_t wal = plan.replayed_bytes ? plan.wal_room_bytes.value_or(0) : 0;
    if (first.bytes + wal <= plan.free_bytes) return {};
    return error{errc::refused, "there is no room to restore backup \"" + first.label + "\"",
                 "It has " + postgres::rounded_size(first.bytes) + ", its WAL takes up to " +
                     postgres::rounded_size(wal) + " more, and " +
                     postgres::rounded_size(plan.free_bytes) + " are free in \"" +
                     plan.place.root.parent_path().string() + "\".",
                 "Take a later backup (--backup), or restore elsewhere: --directory FOLDER."};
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
                                                                             : "another branch";
    };
}

}  // namespace

task<result<std::vector<backup>>> restore_host::ask_backups() {
    const config::backup_section& tool = here_.config.postgres->backup;
    if (tool.tool == config::backup_tool::none) co_return no_tool();
    process::command what = process::shell_command(list_line(tool));
    what.output_limit = list_bytes_max;
    auto outcome = co_await process::run_command(std::move(what), list_limit);
    auto done = process::require_success(std::move(outcome), "list the backups");
    if (!done) {
        error e = done.error();
        e.detail = logging::redact(e.detail);
        co_return e;
    }
    wanted_data wanted;
    if (here_.state() != nullptr) wanted.system_identifier = here_.state()->data_identifier();
    const fs::path programs = here_.server->server().settings().bin_directory;
    const auto major = co_await postgres::server_programs_version(programs, names_limit);
    if (major) wanted.major = *major;
    co_return parse_backups(done->output, wanted);
}

std::string restore_host::other_histories_hint(const restore_target& target) const {
    if (here_.state() == nullptr || target.timeline != 0) return {};
    std::string options;
    for (const timeline_id each : replaced_timelines(*here_.state()))
        options += fmt::format("{}--timeline {}", options.empty() ? "" : " or ", each);
    if (options.empty()) return {};
    return fmt::format("If the target is in a history that an earlier restore replaced, add {}.",
                       options);
}

// Refuses a timeline or a position that the cluster has never reached.
task<result<void>> restore_host::check_target(restore_target target) {
    if (here_.state() == nullptr) co_return result<void>();
    const auto highest = co_await highest_timeline();
    if (!highest) co_return highest.error();
    // A server that was promoted by hand takes the next number.
    if (target.timeline > *highest + 1)
        co_return error{errc::refused, fmt::format("timeline {} does not exist", target.timeline),
                        fmt::format("The cluster's newest timeline is {}.", *highest)};
    const bool present = target.timeline == 0 || target.timeline == here_.state()->last_timeline();
    const node_status* const primary = here_.board.find(here_.leader());
    if (target.is != restore_target::kind::position || !present || primary == nullptr ||
        !primary->receive.valid())
        co_return result<void>();
    lsn end = primary->receive;
    std::uint64_t unknown = unreported_wal_max;
    if (here_.leads()) {
        const auto now = co_await here_.server->server().query_value(
            "SELECT pg_catalog.pg_current_wal_insert_lsn()::text", names_limit);
        if (const auto exact = now ? parse_lsn(*now) : std::nullopt) {
            end = *exact;
            unknown = 0;
        }
    }
    if (target.position.value <= end.value + unknown) co_return result<void>();
    co_return error{errc::refused, "cannot restore to " + describe(target),
                    fmt::format("The primary's WAL ends at {}.", to_string(end)),
                    other_histories_hint(target)};
}

task<result<timeline_id>> restore_host::timeline_to_follow(restore_wish wish) {
    if (wish.target.timeline != 0) co_return wish.target.timeline;
    if (wish.follow != 0 || here_.state() == nullptr) co_return wish.follow;
    timeline_id then = 0;
    if (wish.target.is == restore_target::kind::time) {
        std::function<result<timeline_id>()> read = [own = here_.config.postgres->data_directory,
                                                     time = wish.target.time_us] {
            return result<timeline_id>(timeline_at(read_takeovers(own), time));
        };
        const auto found = co_await disk_.run(std::move(read), postgres::file_limit);
        if (!found) co_return found;
        then = *found;
    }
    co_return then != 0 ? then : here_.state()->last_timeline();
}

// The names of the tablespaces by OID. Without them all are restored into one folder.
task<std::map<std::string, std::string>> restore_host::tablespace_names() {
    std::map<std::string, std::string> names;
    const auto rows = co_await here_.server->server().query_value(
        "SELECT coalesce(pg_catalog.json_object_agg(oid, spcname), '{}')::text"
        " FROM pg_catalog.pg_tablespace",
        names_limit);
    const json found = rows ? json::parse(*rows, nullptr, false) : json();
    if (found.is_object())
        for (const auto& [oid, name] : found.items()) names[oid] = name.get<std::string>();
    co_return names;
}

// The setting of the server here. As a rule the members have the same value.
task<std::optional<std::uint64_t>> restore_host::max_wal_size() {
    const auto bytes = co_await here_.server->server().query_value(
        "SELECT pg_catalog.pg_size_bytes(pg_catalog.current_setting('max_wal_size'))::text",
        names_limit);
    std::optional<std::uint64_t> found;
    if (bytes) found = std::strtoull(bytes->c_str(), nullptr, 10);
    co_return found;
}

task<result<restore_plan>> restore_host::plan(restore_wish wish) {
    const auto possible = co_await check_target(wish.target);
    if (!possible) co_return possible.error();
    auto known = co_await ask_backups();
    if (!known) co_return known.error();
    const auto timeline = co_await timeline_to_follow(wish);
    if (!timeline) co_return timeline.error();
    const bool in_cluster = here_.state() != nullptr;
    const postgres::history_check history = history_of_timeline(here_.state(), *timeline);
    auto usable = choose_backups(*known, wish.target, wish.backup, history);
    if (!usable) co_return usable.error();
    restore_plan plan;
    plan.backups = std::move(*usable);
    plan.timeline = *timeline;
    const fs::path own = here_.config.postgres->data_directory;
    const config::backup_section& tool = here_.config.postgres->backup;
    const auto names = co_await tablespace_names();
    std::function<result<restore_plan>()> look = [plan, own, tool, names, in_cluster,
                                                  folder = wish.folder]() -> result<restore_plan> {
        restore_plan found = plan;
        found.place.root = folder.empty() ? place_beside(own) : folder / "repld-restore";
        if (has_tablespaces(own) && !places_tablespaces(tool))
            return error{errc::configuration, "the PostgreSQL of this host has tablespaces",
                         "postgres.backup.restore in repld.yaml would put them over the present "
                         "ones.",
                         "Let it put them into the folder %t."};
        if (in_cluster && folder.empty() && places_tablespaces(tool)) {
            auto placed = place_tablespaces(own, names);
            if (!placed) return placed.error();
            found.linked = std::move(*placed);
        }
        const auto room = free_for_restore(found.place.root.parent_path(), found.linked);
        if (!room) return room.error();
        found.free_bytes = *room;
        return found;
    };
    auto found = co_await disk_.run(std::move(look), postgres::file_limit);
    if (!found) co_return found.error();
    const backup& first = found->backups.front();
    wal_moment now{platform::realtime_since_epoch() / std::chrono::microseconds(1), {}};
    // Positions of different histories cannot be compared.
    if (in_cluster && *timeline == here_.state()->last_timeline())
        now.position = here_.server->last().wal_end;
    const auto at = estimate_position(*known, wish.target, now);
    if (at && first.stop.end.valid() && *at >= first.stop.end)
        found->replayed_bytes = at->value - first.stop.end.value;
    if (at && now.position >= *at) found->later_bytes = now.position.value - at->value;
    const auto between = co_await max_wal_size();
    found->wal_room_bytes = room_for_wal(found->replayed_bytes, between);
    if (auto room = check_room(*found); !room) co_return room.error();
    co_return found;
}

}  // namespace repld
