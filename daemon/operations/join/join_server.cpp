#include "operations/join/join_server.hpp"

#include <spdlog/fmt/fmt.h>

#include <filesystem>
#include <functional>

#include "async/delay.hpp"
#include "features/security/proofs.hpp"
#include "operations/join/join_config.hpp"
#include "operations/join/join_history.hpp"
#include "operations/join/join_port.hpp"
#include "operations/join/replay_pursuit.hpp"
#include "operations/membership/binding.hpp"
#include "operations/rejoin/clone.hpp"
#include "operations/streaming.hpp"
#include "postgres/client/channel_binding.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/silence.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/rewind/rewind_branch.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/observe/upstream_wal.hpp"
#include "postgres/server/server_controller.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/session/repair_session.hpp"
#include "schema/hba_lines.hpp"
#include "server/inspect/reach.hpp"
#include "server/inspect/server_checks.hpp"

namespace repld {

namespace {

constexpr duration disk_limit = std::chrono::seconds(10);
constexpr duration stream_limit = std::chrono::seconds(60);
constexpr duration stream_report_interval = std::chrono::seconds(10);
// All that was written since the last restart point is read.
constexpr duration wal_search_limit = std::chrono::seconds(60);

// How far the data of this host go. A server that runs knows more than its control file, and after
// a loss of power so does its WAL.
task<wal_position> data_end(postgres::local_server& server, const postgres::control_data& control,
                            const server_observation& seen) {
    const wal_position stored =
        std::max(wal_position{control.timeline, control.checkpoint},
                 {control.min_recovery_end_timeline, control.min_recovery_end});
    if (seen.position) co_return std::max(stored, *seen.position);
    using state = postgres::cluster_state_on_disk;
    if (control.state == state::shut_down || control.state == state::shut_down_in_recovery)
        co_return stored;
    std::function<result<wal_position>()> search = [data = server.settings().data_directory, stored,
                                                    size = control.wal_segment_size] {
        const timeline_id newest = std::max(stored.timeline, postgres::newest_history(data));
        return postgres::find_end_of_history(data, stored, newest, size);
    };
    const auto found = co_await server.read_disk(std::move(search), wal_search_limit);
    co_return found ? std::max(stored, *found) : stored;
}

// After pg_rewind, or from a backup without WAL, a server opens only once it has streamed.
result<bool> lacks_wal_to_open(const std::filesystem::path& data,
                               const postgres::control_data& control) {
    if (postgres::lies_there(data / "backup_label")) return true;
    const wal_position consistent{control.min_recovery_end_timeline, control.min_recovery_end};
    if (!consistent.end.valid()) return false;
    const auto end = postgres::find_end_of_wal(data, consistent, control.wal_segment_size);
    return !end || *end < consistent;
}

error primary_of_same_cluster() {
    return {errc::refused, "PostgreSQL on this host is running as a primary of the same cluster",
            "It may contain data that the cluster does not have.",
            "Use --replace to move its data directory aside and clone."};
}

// Data that a failover left behind is rewound as soon as this node is a member. Only an operator
// may discard data that a restore abandoned.
task<result<void>> check_history(const node_services& ctx, const api::admission& admitted,
                                 const postgres::control_data& control, join_run& run) {
    const auto seen = co_await ctx.server->observe();
    const wal_position last = co_await data_end(ctx.server->instance(), control, seen.core);
    run.timeline = last.timeline;
    parting left;
    if (ctx.cluster.durable().other_era)
        left = where_reused(admitted.history, last, ctx.cluster.state()->timelines);
    if (left.where.empty()) {
        const auto earlier =
            co_await earlier_timelines(ctx.server->instance(), last.timeline, disk_limit);
        left = where_left(admitted.history, last, earlier);
    }
    if (left.where.empty()) co_return result<void>{};
    if (left.needs_person)
        co_return error{errc::refused, left_history, left.where,
                        "Use --replace to move the data aside and clone."};
    if (seen.core.state == server_state::primary) co_return primary_of_same_cluster();
    run.divergence = left.where;
    co_return result<void>{};
}

// Sets run.keeps_data if the data directory holds data of this cluster that can be used.
task<result<void>> check_data_directory(const node_services& ctx, const api::admission& admitted,
                                        join_run& run) {
    const config::postgres_section& postgres = *ctx.host.config.postgres;
    const auto empty = co_await ctx.server->instance().read_disk(
        async::job(postgres::is_vacant, postgres.data_directory), disk_limit);
    if (!empty) co_return empty.error();
    run.had_data = !*empty;
    if (*empty || run.request.replace) co_return result<void>{};
    const auto control = co_await postgres::read_control_data(postgres.bin_directory,
                                                              postgres.data_directory, disk_limit);
    const char* const hint = "Use --replace to move it aside and clone; nothing is deleted.";
    const std::string directory = postgres.data_directory.string();
    if (!control)
        co_return error{
            errc::refused,
            "the data directory is not empty and does not contain a readable PostgreSQL cluster",
            fmt::format("\"{}\": {}", directory, control.error().message), hint};
    const std::uint64_t expected = admitted.data_identifier.value_or(admitted.system_identifier);
    if (control->system_identifier != expected &&
        control->system_identifier == admitted.system_identifier)
        co_return error{errc::refused,
                        "the data directory predates a major upgrade of this cluster", "", hint};
    if (control->system_identifier != expected)
        co_return error{errc::refused, "the data directory contains a different PostgreSQL cluster",
                        fmt::format("\"{}\" has system identifier {}, but the cluster has {}.",
                                    directory, control->system_identifier, expected),
                        hint};
    const auto usable = co_await check_history(ctx, admitted, *control, run);
    run.keeps_data = run.needs_wal = usable.has_value();
    if (!usable || !run.divergence.empty() ||
        ctx.server->last().core.state == server_state::standby)
        co_return usable;
    const auto lacks = co_await ctx.server->instance().read_disk(
        async::job(lacks_wal_to_open, postgres.data_directory, *control), wal_search_limit);
    if (lacks.value_or(false))
        run.starts_from = {
            postgres::with_bounded_silence(ctx.host.conninfo.streaming(admitted.conninfo)),
            postgres::slot_name(ctx.cluster.id())};
    co_return usable;
}

// With some settings the new standby would let nobody in. Configuration files outside the data
// directory stay as they are on this host, so their values count for a clone too.
task<result<void>> check_standby_settings(postgres::local_server& server,
                                          const api::admission& admitted, bool clone) {
    std::function<result<api::setting_values>()> read =
        [clone, data = server.settings().data_directory]() -> result<api::setting_values> {
        for (const auto& file : postgres::conf_candidates(data))
            if (!clone || file.parent_path() != data)
                if (auto own = postgres::read_conf(file, checked_settings())) return own;
        return api::setting_values();
    };
    const auto own = co_await server.read_disk(std::move(read), disk_limit);
    api::setting_values values;
    if (clone && admitted.copied_settings) values = *admitted.copied_settings;
    if (own) values.insert(own->begin(), own->end());
    for (const setting_finding& f : check_settings(values, server_role::standby))
        if (f.fatal)
            co_return error{errc::refused, "this host cannot join as a standby",
                            fmt::format("On this host, {}.", f.text), f.hint};
    co_return result<void>{};
}

// Unreadable directories would hinder a later rewind, or a copy of this host.
task<void> warn_of_directories(postgres::local_server& server, join_run& run) {
    api::server_facts facts;
    facts.data_directory = server.settings().data_directory.string();
    std::function<result<postgres::foreign_folders>()> find = [data = facts.data_directory] {
        return postgres::find_foreign_folders(data);
    };
    const auto found = co_await server.read_disk(std::move(find), disk_limit);
    if (!found) co_return;
    facts.unreadable_directories = found->closed;
    if (const auto remark = check_directories(facts))
        run.step("folders", fmt::format("{}. {}", remark->text, remark->hint));
}

// In a dry run there is no password yet.
task<result<void>> check_primary_accepts(const host_service& host, std::string leader,
                                         std::string conninfo, bool dry_run) {
    auto reached = co_await postgres::open_source(conninfo, std::chrono::seconds(5));
    if (reached || (dry_run && postgres::is_wrong_password(reached.error())))
        co_return result<void>{};
    const auto cause = fmt::format("{} {}", reached.error().message, reached.error().detail);
    std::string hint =
        "On the primary, listen_addresses must include the address in postgres.conninfo, and "
        "pg_hba.conf needs:";
    if (const auto theirs = postgres::conninfo::parse(conninfo))
        for (const auto& line : schema::hba_lines(
                 theirs->get("user").value_or("repld"), theirs->get("dbname").value_or("repld"),
                 {schema::refused_host(cause, host.config.peer.advertise.host)},
                 postgres::requires_tls(*theirs)))
            hint += "\n  " + line;
    if (auto other = certificate_hint(cause)) hint = std::move(*other);
    if (postgres::is_wrong_password(reached.error()))
        hint = has_pgpassword()
                   ? pgpassword_hint(host.config.node.name)
                   : "Add the role's password to ~/.pgpass on this host, with \"*\" as the "
                     "database, or run "
                     "\"replctl cluster password --generate\" on the primary. A password in "
                     "postgres.conninfo is not used to reach other nodes.";
    co_return error{errc::refused, fmt::format("could not connect to the primary \"{}\"", leader),
                    cause, hint};
}

// The clone logs in with the database of the conninfo, but a walreceiver looks for "replication" in
// the password file.
task<result<void>> check_replication_password(const api::admission& admitted,
                                              std::string conninfo) {
    const api::probe_result probe =
        co_await probe_server(std::move(conninfo), sql_kind::replication,
                              admitted.data_identifier.value_or(admitted.system_identifier));
    if (!probe.wrong_password) co_return result<void>{};
    co_return error{
        errc::refused, fmt::format("could not log in to \"{}\" for replication", admitted.leader),
        probe.failure,
        "Add the role's password to ~/.pgpass on this host, with \"*\" as the database."};
}

// A standby streams under its node name from the join on. If the primary's own list of synchronous
// standbys has only its present name, commits would block. If unsure, the join goes ahead.
task<result<void>> check_synchronous_name(const host_service& host, std::string conninfo) {
    constexpr const char* own_sql = "SELECT conninfo FROM pg_catalog.pg_stat_wal_receiver";
    constexpr const char* sql = R"(
SELECT list
FROM pg_catalog.pg_stat_replication, pg_catalog.current_setting('synchronous_standby_names') list
WHERE sync_state <> 'async' AND application_name = $1 AND list !~ '_repld_'
  AND NOT ARRAY['*', $2] &&
          pg_catalog.regexp_split_to_array(pg_catalog.lower(list), '["[:space:],()]+'))";
    auto own = co_await postgres::connection::open(host.conninfo.own_session(), probe_limit);
    if (!own) co_return result<void>{};
    const auto receiver = co_await (*own)->query_simple(own_sql, probe_limit);
    if (!receiver || receiver->empty()) co_return result<void>{};
    const auto streaming = postgres::conninfo::parse_foreign(receiver->text(0, "conninfo"));
    if (!streaming) co_return result<void>{};
    const std::string present =
        streaming->get("application_name")
            .value_or(streaming->get("fallback_application_name").value_or(""));
    const std::string& name = host.config.node.name;
    auto primary = co_await postgres::connection::open(std::move(conninfo), probe_limit);
    if (!primary) co_return result<void>{};
    std::vector<std::optional<std::string>> parameters{present, name};
    const auto rows = co_await (*primary)->query(sql, std::move(parameters), probe_limit);
    if (!rows || rows->empty()) co_return result<void>{};
    co_return error{
        errc::refused, "joining could block commits on the primary",
        fmt::format(R"(synchronous_standby_names is '{}', and this standby would be renamed from )"
                    R"("{}" to "{}".)",
                    rows->text(0, "list"), present, name),
        fmt::format(R"(Add "{}" to that list on the primary, and reload it.)", name)};
}

// A node that was removed while offline starts its server as a member would. The join prevents
// further starts, but has to wait for one that has begun.
task<bool> runs_or_starts(const join_context& ctx) {
    borrowed_step nothing = [](postgres::server_controller&) -> task<result<void>> {
        co_return result<void>{};
    };
    const auto idle = co_await ctx.server->borrow(std::move(nothing));
    const auto seen = co_await ctx.server->observe();
    co_return !idle || seen.postmaster != 0;
}

// A server that runs here belongs to another cluster, or to none. It keeps running until the copy
// is complete.
task<result<void>> clone_for_join(const join_context& ctx, const api::admission& admitted,
                                  clone_wish options, bool running, join_run& run) {
    const std::string source = admitted.source.value_or(admitted.leader);
    run.step("cloning", options.command.empty() ? fmt::format("cloning from {}", source)
                                                : "restoring a backup");
    options.source =
        ctx.host.conninfo.streaming(admitted.source_conninfo.value_or(admitted.conninfo));
    // The leader has kept the WAL since it was asked; a standby has no slot for a stranger.
    // After an interrupted join, the local server may be using the slot.
    const std::string slot = postgres::slot_name(ctx.cluster.id());
    if (source == admitted.leader && !(running && ctx.server->last().primary_slot_name == slot))
        options.slot = slot;
    const auto copied =
        co_await copy_with_progress(*ctx.copies, std::move(options), run.call.progress);
    if (!copied) co_return copied;
    if (!running) co_return co_await ctx.copies->place();
    run.step("stopping", "stopping the local PostgreSQL server");
    borrowed_step swap = [copies = ctx.copies](postgres::server_controller&) {
        return copies->use();
    };
    co_return co_await ctx.server->borrow(std::move(swap));
}

task<result<void>> start_server(const join_context& ctx, join_run& run) {
    run.step("starting", "starting PostgreSQL as a standby");
    borrowed_step start = [from = run.starts_from](postgres::server_controller& server) {
        return server.start_as_standby(std::chrono::seconds(120), from);
    };
    co_return co_await ctx.server->borrow(std::move(start));
}

task<result<void>> stop_for_join(const join_context& ctx) {
    return ctx.server->borrow([](postgres::server_controller& server) {
        return server.stop(postgres::stop_mode::fast, stream_limit);
    });
}

task<result<void>> revise_cloned_port(const join_context& ctx, std::string primary, join_run& run) {
    postgres::local_server& server = ctx.server->instance();
    const auto facts = co_await find_port_facts(server, *ctx.host.config.postgres,
                                                postgres::under_name(primary, postgres::copy_name));
    // A new clone inherits the line from a copy that it replaces.
    if (!facts || !(run.keeps_data || facts->never_ran)) co_return result<void>{};
    const postgres::setting_changes changes = revise_port(*facts);
    const auto seen = co_await ctx.server->observe();
    if (changes.empty() || seen.core.state == server_state::primary) co_return result<void>{};
    run.step("starting", fmt::format("using port {}, as repld.yaml says", facts->wanted));
    if (seen.postmaster != 0) {
        const auto stopped = co_await stop_for_join(ctx);
        if (!stopped) co_return stopped;
    }
    co_return co_await server.on_disk(
        async::job(postgres::write_auto_settings, server.settings().data_directory, changes),
        disk_limit);
}

error with_further_hint(error failure, const std::string& hint) {
    if (!hint.empty()) failure.hint += (failure.hint.empty() ? "" : " ") + hint;
    return failure;
}

// Without --from, postgres.clone_command would restore the same backup again.
std::string replace_from(const std::string& leader) {
    return fmt::format("--replace --from {}", leader);
}

// False also if that cannot be determined.
task<bool> primary_lacks_wal(std::string conninfo, lsn needed, std::uint64_t segment_size) {
    if (!needed.valid() || segment_size == 0) co_return false;
    auto primary = co_await postgres::open_source(std::move(conninfo), probe_limit);
    if (!primary) co_return false;
    const auto lacks = co_await postgres::lacks_wal(**primary, needed, segment_size, probe_limit);
    co_return lacks.value_or(false);
}

error join_lacks_wal(const std::string& leader, lsn needed) {
    return {
        errc::failed_undone, fmt::format("this node is not streaming from \"{}\"", leader),
        fmt::format("It needs the WAL from {}, which the primary no longer has and no archive has "
                    "supplied.",
                    to_string(needed)),
        fmt::format("Use {} to move the data aside and copy the primary.", replace_from(leader))};
}

error not_streaming(const std::string& leader, const postgres::observation& seen, bool own_data) {
    error why{errc::failed_undone, fmt::format("this node is not streaming from \"{}\"", leader),
              seen.core.reason, "See the PostgreSQL log on this node."};
    if (!seen.core.start_again.empty()) {
        why.detail = seen.core.start_again;
        why.hint = "Correct that, restart PostgreSQL on this node, and join again.";
    } else if (seen.replay_paused) {
        why.detail = "WAL replay is paused.";
        why.hint = seen.has_recovery_target
                       ? "Remove the recovery target and restart PostgreSQL; resuming could "
                         "promote it."
                       : "Run SELECT pg_wal_replay_resume() on this node, and join again.";
    } else if (seen.core.state == server_state::stopped) {
        why.hint += " Joining again starts the server.";
    } else {
        why.hint += " If the primary or its repld was restarted meanwhile, join again.";
        if (own_data)
            why.hint +=
                fmt::format(" If its WAL has diverged from the primary's, use {} to clone instead.",
                            replace_from(leader));
    }
    return why;
}

// A copy that was started without standby.signal has WAL of its own on the primary's timeline, and
// a backup may have followed another server through the archive. False: it cannot be compared.
task<result<bool>> verify_wal_up_to(server_service& server, const api::admission& admitted,
                                    std::string conninfo, wal_position end, join_run& run) {
    if (admitted.history.empty() || end.timeline == 0 || !end.end.valid()) co_return false;
    const auto same = co_await postgres::has_same_wal(
        server.instance(), postgres::under_name(conninfo, postgres::copy_name), end,
        admitted.history.front().timeline, platform::boot_now() + wal_search_limit);
    if (same.value_or(true)) co_return same.has_value();
    run.needs_wal = false;
    co_return error{
        errc::failed_undone, left_history,
        "Its WAL differs from the primary's: it has run as a primary, or has replayed another "
        "server's WAL, for example from the archive.",
        fmt::format("Use {} to move the data aside and clone.", replace_from(admitted.leader))};
}

task<bool> gains_on_primary(replay_pursuit& pursuit, std::string conninfo, lsn replay) {
    if (!pursuit.lap_is_over(replay)) co_return pursuit.gains();
    auto primary = co_await postgres::open_source(std::move(conninfo), stream_report_interval);
    if (!primary) co_return false;
    const auto rows = co_await (*primary)->query_simple(
        "SELECT pg_catalog.pg_current_wal_lsn() AS position", stream_report_interval);
    if (!rows || rows->empty()) co_return false;
    pursuit.begin_lap(replay, parse_lsn(rows->text(0, "position")).value_or(replay));
    co_return pursuit.gains();
}

task<result<void>> start_and_follow(const join_context& ctx, const api::admission& admitted,
                                    std::string conninfo, join_run& run) {
    const std::string& leader = admitted.leader;
    auto seen = co_await ctx.server->observe();
    if (seen.core.state == server_state::primary) co_return primary_of_same_cluster();
    const bool waits_for_wal =
        seen.core.state == server_state::starting && !run.starts_from.conninfo.empty();
    if (waits_for_wal) {
        const auto stopped = co_await stop_for_join(ctx);
        if (!stopped) co_return stopped;
    }
    if (waits_for_wal || seen.core.state == server_state::stopped) {
        const auto started = co_await start_server(ctx, run);
        if (!started) co_return started.error();
    }
    // It could not stream. As a member it is rewound or cloned, as the setting "rejoin" allows.
    if (!run.divergence.empty()) co_return result<void>{};
    // Before streaming overwrites the evidence.
    result<bool> verified = run.copies_member;
    if (!*verified) {
        seen = co_await ctx.server->observe();
        const wal_position replay{seen.timeline, seen.replay};
        verified = co_await verify_wal_up_to(*ctx.server, admitted, conninfo, replay, run);
        if (!verified) co_return verified.error();
    }
    run.step("following", fmt::format("following {}", leader));
    borrowed_step follow =
        [bounded = postgres::with_bounded_silence(conninfo),
         slot = postgres::slot_name(ctx.cluster.id())](postgres::server_controller& server) {
            return server.follow(bounded, slot);
        };
    const auto followed = co_await ctx.server->borrow(std::move(follow));
    if (!followed) co_return followed.error();
    boot_time deadline = platform::boot_now() + stream_limit;
    lsn replayed = seen.replay;
    replay_pursuit progress;
    boot_time report_at = platform::boot_now() + stream_report_interval;
    while (platform::boot_now() < deadline) {
        seen = co_await ctx.server->observe();
        if (seen.core.state == server_state::stopped) break;
        bool streams = seen.core.streaming;
        if (streams && (run.keeps_data || !*verified))
            streams = co_await walreceiver_survives(*ctx.server);
        // The primary no longer had the older WAL. Recovery replays a streamed record only if it
        // continues the previous one; a standby with delayed replay is compared at its end.
        if (streams && !*verified) {
            const wal_position end = seen.core.position.value_or(wal_position{});
            verified = co_await verify_wal_up_to(*ctx.server, admitted, conninfo, end, run);
            if (!verified) co_return verified.error();
            streams = *verified || ctx.server->last().replay > seen.replay;
        }
        if (streams) {
            const auto own = co_await check_own_address(ctx.host, ctx.proofs.secrets().passfile(),
                                                        true, postgres::requires_binding(conninfo));
            if (own.wrong) co_return *own.wrong;
            co_return result<void>{};
        }
        if (platform::boot_now() >= report_at) {
            // A paused server starts no walreceiver.
            if (seen.replay_paused) break;
            // Recovery streams only after all the WAL that it has, or that the archive has.
            bool replays = std::exchange(replayed, seen.replay) < seen.replay;
            if (replays) replays = co_await gains_on_primary(progress, conninfo, seen.replay);
            // With an archive, one segment may take longer than this interval.
            if (!replays && seen.lacks_restore_command() && !seen.awaits_apply_delay) {
                const bool lacks =
                    co_await primary_lacks_wal(conninfo, seen.wal_end, seen.wal_segment_size);
                if (lacks) break;
            }
            if (replays) deadline = platform::boot_now() + stream_limit;
            report_at = platform::boot_now() + stream_report_interval;
            run.call.report("following",
                            replays ? fmt::format("replaying WAL at {}", to_string(seen.replay))
                                    : "waiting for PostgreSQL to stream");
        }
        co_await async::delay(std::chrono::milliseconds(50));
    }
    const bool waits =
        seen.core.start_again.empty() && !seen.replay_paused && !seen.awaits_apply_delay;
    const bool lacks = co_await primary_lacks_wal(conninfo, seen.wal_end, seen.wal_segment_size);
    if (waits && lacks) co_return join_lacks_wal(leader, seen.wal_end);
    co_return not_streaming(leader, seen, run.keeps_data);
}

// Returns why the server does not work with these files, which are then taken back; empty: it runs.
task<result<std::string>> try_config(const join_context& ctx, config_copy copy, join_run& run) {
    postgres::local_server& server = ctx.server->instance();
    const auto replaced =
        co_await server.read_disk(async::job(install_config_copy, std::move(copy)), disk_limit);
    if (!replaced) {
        const errc code = replaced.error().code;
        if (code == errc::timed_out || code == errc::needs_person) co_return replaced.error();
        co_return replaced.error().message;
    }
    result<void> works = co_await start_server(ctx, run);
    if (works) {
        const auto session =
            co_await postgres::connection::open(ctx.host.conninfo.own_session(), probe_limit);
        if (session || session.error().code != errc::postgres ||
            postgres::is_not_up(session.error()))
            co_return std::string();
        works = session.error();
    }
    run.step("stopping", "restoring this host's configuration");
    const auto stopped = co_await stop_for_join(ctx);
    const auto restored = co_await server.on_disk(async::job(restore_files, *replaced), disk_limit);
    if (!restored || !stopped) co_return restored ? stopped.error() : restored.error();
    co_return fmt::format("{}. {}", works.error().message, works.error().detail);
}

std::string describe_replaced(const config_copy& copy) {
    std::vector<std::string> paths;
    for (const auto* files : {&copy.settings, &copy.auth})
        for (const auto& [path, text] : *files)
            paths.push_back(std::filesystem::path(path).string());
    return fmt::format("took these files from the primary: {}", fmt::join(paths, ", "));
}

// Parameters and rules are also tried alone, so that a missing library does not cost the
// application its pg_hba.conf. Precondition: the server is stopped. It stays so if nothing works.
task<result<void>> start_with_primary_files(const join_context& ctx, const api::config_files& files,
                                            join_run& run) {
    postgres::local_server& server = ctx.server->instance();
    const auto copy = co_await server.read_disk(
        async::job(prepare_config_copy, files, server.settings().data_directory,
                   ctx.host.conninfo.remote_role()),
        disk_limit);
    if (!copy) {
        run.notices.push_back(
            fmt::format("could not copy the primary's configuration: {}", copy.error().message));
        co_return result<void>{};
    }
    run.notices.insert(run.notices.end(), copy->notices.begin(), copy->notices.end());
    if (copy->settings.empty() && copy->auth.empty()) co_return result<void>{};
    std::vector<std::pair<config_copy, const char*>> attempts{{*copy, ""}};
    if (!copy->settings.empty() && !copy->auth.empty()) {
        attempts.emplace_back(*copy, "postgresql.conf").first.settings.clear();
        attempts.emplace_back(*copy, "pg_hba.conf and pg_ident.conf").first.auth.clear();
    }
    std::string cause;
    const char* left_out = "configuration";
    for (const auto& [attempt, without] : attempts) {
        const auto failure = co_await try_config(ctx, attempt, run);
        if (!failure) co_return failure.error();
        if (failure->empty()) {
            left_out = without;
            run.notices.push_back(describe_replaced(attempt));
            break;
        }
        if (cause.empty()) cause = *failure;
    }
    if (!cause.empty())
        run.notices.push_back(fmt::format(
            "PostgreSQL did not work with the primary's {}, so this host keeps its own: {}",
            left_out, cause));
    co_return result<void>{};
}

std::string dry_run_step(const api::admission& admitted, const join_run& run) {
    if (!run.divergence.empty())
        return fmt::format("would join and then rejoin {} automatically: {}. {}", admitted.leader,
                           left_history, run.divergence);
    if (run.keeps_data)
        return fmt::format("would follow {} using the existing data", admitted.leader);
    return fmt::format("would clone from {}", admitted.source.value_or(admitted.leader));
}

}  // namespace

task<std::vector<postgres::timeline_switch>> earlier_timelines(postgres::local_server& server,
                                                               timeline_id timeline,
                                                               duration limit) {
    using switches = std::vector<postgres::timeline_switch>;
    if (timeline <= 1) co_return switches();
    const auto lines = co_await server.read_disk(
        async::job(postgres::timeline_history, server.settings().data_directory, timeline), limit);
    co_return lines.value_or(switches());
}

task<result<void>> prepare_server(const join_context& ctx, const api::admission& admitted,
                                  join_run& run) {
    const std::string conninfo = ctx.host.conninfo.streaming(admitted.conninfo);
    if (conninfo.empty()) co_return error{errc::protocol, "could not parse the primary's conninfo"};
    const auto options = clone_options_of(*ctx.host.config.postgres, run.request.copy);
    if (!options) co_return options.error();

    // Nothing is changed before all of these have passed.
    auto done = co_await check_data_directory(ctx, admitted, run);
    const bool clone = !run.keeps_data;
    if (done) done = co_await check_standby_settings(ctx.server->instance(), admitted, clone);
    if (!done) co_return done;
    if (clone && options->command.empty() && admitted.no_copy)
        co_return error{errc::refused, "cannot clone the primary",
                        fmt::format("On the primary, {}.", admitted.no_copy->text),
                        admitted.no_copy->hint};
    co_await warn_of_directories(ctx.server->instance(), run);
    done = co_await check_primary_accepts(ctx.host, admitted.leader, conninfo, run.request.dry_run);
    if (done && !run.request.dry_run)
        done = co_await check_replication_password(admitted, conninfo);
    if (done) done = co_await check_synchronous_name(ctx.host, conninfo);
    if (!done) co_return done;
    if (run.request.replace && !run.keeps_data)
        run.steps.push_back(
            fmt::format("{} PostgreSQL if it is running; existing data is kept as \"*repld-old-N\" "
                        "next to the data directory, or inside it if that is a mount point",
                        run.request.dry_run ? "would stop" : "stopping"));
    if (run.request.dry_run) {
        run.steps.push_back(dry_run_step(admitted, run));
        co_return done;
    }
    if (run.had_data) done = co_await revise_cloned_port(ctx, conninfo, run);
    if (!done) co_return done;
    const bool running = co_await runs_or_starts(ctx);
    const auto own = co_await check_own_address(ctx.host, ctx.proofs.secrets().passfile(), running,
                                                postgres::requires_binding(conninfo));
    if (own.wrong) co_return *own.wrong;

    // The next attempt would use the copied data.
    run.needs_wal = true;
    run.copies_member = clone && options->command.empty();
    if (clone) done = co_await clone_for_join(ctx, admitted, *options, running, run);
    if (!done && !options->command.empty())
        co_return with_further_hint(
            done.error(),
            fmt::format("To copy the primary instead of restoring a backup, use --from {}.",
                        admitted.leader));
    if (!done) co_return done;
    if (clone && run.had_data)
        run.notices.emplace_back(
            "the old data is kept as \"*repld-old-N\" next to the data directory, or inside it "
            "if that is a mount point; remove it when it is no longer needed");
    if (clone || !running) co_await follow_cluster_tls(ctx, conninfo, run.notices);
    if (admitted.files && (clone || !running))
        done = co_await start_with_primary_files(ctx, *admitted.files, run);
    if (!done) co_return done;
    const bool was_open = ctx.server->last().core.state == server_state::standby;
    done = co_await start_and_follow(ctx, admitted, conninfo, run);
    if (done) co_return done;
    error failure = done.error();
    if (ctx.server->last().core.state != server_state::standby) {
        const std::string port_hint = co_await cloned_port_hint(ctx.server->instance());
        failure = with_further_hint(std::move(failure), port_hint);
        // A backup whose own WAL has expired never opens.
        if (!run.copies_member && !was_open)
            failure = with_further_hint(
                std::move(failure),
                fmt::format(
                    "If the data is unusable or its WAL is gone, use {} to copy the primary.",
                    replace_from(admitted.leader)));
    }
    if (!admitted.files) co_return failure;
    const auto hint = co_await ctx.server->instance().read_disk(
        async::job(missing_config_hint, admitted.files->settings.directory,
                   ctx.server->instance().settings().data_directory),
        disk_limit);
    if (hint && !hint->empty()) failure.hint = *hint;
    co_return failure;
}

}  // namespace repld
