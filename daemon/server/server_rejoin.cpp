#include "server/server_rejoin.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>

#include "platform/boottime.hpp"
#include "postgres/rewind/rewind.hpp"

namespace repld {

namespace {

constexpr duration cut_off_limit = std::chrono::seconds(2);
constexpr duration rewind_step_limit = std::chrono::minutes(60);
// A rewind keeps unarchived WAL from before the fork, which is archived afterwards.
constexpr duration archive_before_rewind = std::chrono::seconds(3);
constexpr duration archive_before_clone = std::chrono::seconds(20);

// A crash resets the statistics. 0: there was none before this postmaster started.
constexpr const char* crashed_on_timeline_sql =
    "SELECT CASE WHEN pg_catalog.pg_stat_get_bgwriter_stat_reset_time() >= "
    "pg_catalog.pg_postmaster_start_time() THEN (pg_catalog.pg_control_checkpoint()).timeline_id "
    "ELSE 0 END::text";

}  // namespace

server_rejoin::server_rejoin(postgres::server_controller& server, server_copies& copies,
                             const server_host_context& context, const postgres::observation& last,
                             task_progress& progress)
    : server_(server),
      copies_(copies),
      context_(context),
      last_(last),
      progress_(progress),
      marks_(server, context.host.config.paths.state),
      repair_(server, copies, context) {}

// The checkpointer and the background writer run while a primary recovers as a standby. One
// that does any work then never advances minRecoveryPoint again (updateMinRecoveryPoint in xlog.c),
// and both pg_rewind and the next start rely on that. The crash of a standby does not cause this.
task<bool> server_rejoin::must_restart_to_stream() {
    constexpr int only_a_crash_resets_statistics = 150000;
    if (last_.by_files || last_.receive.valid()) co_return false;
    if (last_.server_version < only_a_crash_resets_statistics)
        co_return server_.started_after_primary_crash();
    const auto answer = co_await server_.failover_query(crashed_on_timeline_sql, cut_off_limit,
                                                        postgres::disk_wait::possible);
    const cluster_state* const state = context_.cluster.state();
    if (!answer || *answer == "0" || state == nullptr) co_return false;
    const unsigned long checkpoint = std::strtoul(answer->c_str(), nullptr, 10);
    co_return std::ranges::any_of(state->timelines, [&](const timeline_entry& each) {
        return each.by.node == context_.cluster.id() && each.timeline >= checkpoint &&
               each.timeline <= last_.timeline;
    });
}

task<result<std::string>> server_rejoin::save_lost_rows(rejoin_server t) {
    // After pg_rewind the data directory no longer has them, and cannot be started alone.
    const auto marks = co_await marks_.find();
    if (!marks || marks->interrupted || marks->rewound) co_return std::string();
    // All of a dead end is lost, and its history file has the fork.
    const durable_state& durable = context_.cluster.durable();
    const timeline_id strayed = last_.core.strayed;
    const bool has_fork = strayed == 0 || (durable.state() != nullptr && !durable.old_era_data &&
                                           is_dead_end(*durable.state(), strayed));
    co_return co_await context_.save_lost_rows(t, !has_fork);
}

task<std::optional<postgres::lost_wal>> server_rejoin::set_wal_aside(rejoin_server t) {
    if (!t.fork.valid() || t.own.end <= t.fork) co_return std::nullopt;
    std::filesystem::path aside = context_.host.config.paths.state / "divergent";
    co_return co_await postgres::set_lost_wal_aside(server_, t.fork, t.own, std::move(aside),
                                                    rewind_step_limit);
}

task<std::vector<std::string>> server_rejoin::save_lost_data(rejoin_server t) {
    std::vector<std::string> lines;
    lines.push_back(co_await context_.archive_the_rest(archive_before_clone));
    const auto wal = co_await set_wal_aside(t);
    if (wal)
        lines.push_back(postgres::describe(*wal) +
                        (wal->aside.empty() ? "; the WAL could not be saved" : ""));
    const auto rows = co_await save_lost_rows(t);
    lines.push_back(rows ? *rows : rows.error().message);
    std::erase(lines, std::string());
    co_return lines;
}

task<result<std::string>> server_rejoin::repair_as_ordered(clone_wish wish, rejoin_server t) {
    progress_.doing = server_activity::cloning;
    const auto saved = co_await save_lost_data(t);
    auto done = co_await repair_.run(std::move(wish));
    for (const std::string& line : saved)
        if (done) *done += "; " + line;
    co_return done;
}

task<result<std::string>> server_rejoin::clone_again(std::string source, std::string why,
                                                     rejoin_server t) {
    progress_.doing = server_activity::cloning;
    // A server that was to be copied while it runs does not stand aside for hours.
    if (t.afresh && last_.postmaster != 0 && !copies_.is_current())
        co_return error{errc::refused, "the clone of this node is outdated",
                        "Another node has been promoted since it was taken, or it was left unused "
                        "for several minutes.",
                        "Repeat the command."};
    if (!copies_.is_current()) {
        // Nothing may be confirmed any more by data that are to be thrown away (R25); reads go on
        // where that can be made sure.
        const auto cut_off = co_await server_.freeze(cut_off_limit);
        if (!cut_off) {
            const auto stopped = co_await copies_.stop_old_server();
            if (!stopped) co_return stopped.error();
        }
        // An outdated copy is made again with the same options.
        clone_wish wish;
        wish.command = context_.host.config.postgres->clone_command;
        if (const clone_wish* before = copies_.wish()) wish = *before;
        if (t.avoids_backup) wish.command.clear();
        wish.source = source;
        wish.upstream.clear();
        wish.slot = postgres::slot_name(context_.cluster.id());
        auto made = co_await copies_.make(wish);
        if (!made && !wish.command.empty() && !copies_.was_aborted()) {
            context_.events.log.warning(
                fmt::format("the clone command failed, cloning from the primary instead: {} {}",
                            made.error().message, made.error().detail));
            wish.command.clear();
            made = co_await copies_.make(wish);
        }
        if (!made) co_return made.error();
    }
    const std::string from = copies_.wish()->command.empty() ? "" : " with the clone command";
    std::string lost;
    const auto set_aside = co_await set_wal_aside(t);
    if (set_aside) lost = ", " + postgres::describe(*set_aside);
    // It fails only after a refused rewind, before which the rows were saved already.
    static_cast<void>(co_await save_lost_rows(t));
    const auto used = co_await copies_.use();
    if (!used) co_return used.error();
    if (!copies_.linked()) cloned_ = from.empty() ? clone_origin::member : clone_origin::backup;
    if (copies_.linked())
        co_return std::string("reused its data files after the PostgreSQL upgrade");
    co_return fmt::format("was re-cloned{} ({}){}", from, why, lost);
}

// The task is passed by value: this coroutine may outlive the one that holds it.
task<result<std::string>> server_rejoin::run(rejoin_server t) {
    cloned_ = clone_origin::none;
    const std::string source = context_.host.conninfo.upstream(t.upstream);
    if (source.empty())
        co_return error{errc::refused, fmt::format("node {} is not a member", t.upstream)};
    if (const auto wish = repair_.ordered(); wish && t.afresh)
        co_return co_await repair_as_ordered(*wish, t);
    const auto before = co_await marks_.find();
    if (!before) co_return before.error();
    if (before->repairing && !t.afresh) {
        progress_.doing = server_activity::cloning;
        co_return co_await repair_.resume(source);
    }
    co_await context_.archive_the_rest(t.afresh || t.clone_only ? archive_before_clone
                                                                : archive_before_rewind);
    if (t.afresh) co_return co_await clone_again(source, "requested by an operator", t);
    if (t.clone_only) co_return co_await clone_again(source, t.why_clone, t);

    if (const auto saved = co_await save_lost_rows(t); !saved) co_return saved;
    postgres::rewind_request request;
    request.source_conninfo = source;
    request.source_timeline = context_.last_timeline();
    request.own_timeline = t.own.timeline;
    request.fork = t.fork;
    // R26: this node made the register's promotion, so its WAL is not that of a twin.
    if (const durable_state& d = context_.cluster.durable();
        d.state() != nullptr && !d.old_era_data)
        for (const timeline_entry& each : d.state()->timelines)
            if (each.timeline == t.own.timeline && each.by.node == d.id)
                request.proven = each.timeline;
    request.aside_directory = context_.host.config.paths.state / "divergent";
    request.state_directory = context_.host.config.paths.state;
    request.limit = rewind_step_limit;
    request.waits_for = [this](const std::string& what) { progress_.waits_for = what; };
    request.before_change = [this] { return marks_.note_rewound(true); };
    auto report = co_await postgres::rewind(server_, std::move(request));
    if (report) co_return report->text;
    const error& why = report.error();
    // Refused before anything was changed: it can be started as it was.
    const auto marks = co_await marks_.find();
    if (marks && !marks->interrupted)
        if (auto gone = co_await marks_.note_rewound(false); !gone) co_return gone.error();
    if (!clones_after_failed_rewind(t.allowed, marks && marks->interrupted, why.kind))
        co_return why;
    context_.events.log.warning(fmt::format("cannot rewind, re-cloning instead: {}", why.message));
    co_return co_await clone_again(source, why.message, t);
}

}  // namespace repld
