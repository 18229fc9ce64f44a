// `node service`: starts, stops, restarts or reloads the PostgreSQL of this node.
#include <spdlog/fmt/fmt.h>

#include "async/delay.hpp"
#include "features/maintenance/planned_stop.hpp"
#include "features/poolers/pooler_coordinator.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "node/reporting.hpp"
#include "operations/control/control.hpp"
#include "operations/control/service_plan.hpp"
#include "operations/paused_server.hpp"
#include "operations/rejoin/rejoin.hpp"
#include "policy/advice.hpp"
#include "postgres/server/control/start_gate.hpp"
#include "server/inspect/server_facts.hpp"

namespace repld {

namespace {

// Both count from the last progress of the shutdown.
constexpr duration stop_limit = std::chrono::seconds(60);
constexpr duration stuck_stop_limit = std::chrono::seconds(10);
constexpr duration service_report_interval = std::chrono::seconds(5);
constexpr duration timeline_history_limit = std::chrono::seconds(5);
constexpr duration checkpoint_limit = std::chrono::minutes(10);
constexpr duration reload_limit = std::chrono::seconds(5);

// The command of each action on this host.
std::vector<api::service_command> service_commands(const config::postgres_section& postgres) {
    const auto& service = postgres.service;
    const auto either = [](const std::string& own, const std::string& usual) {
        return own.empty() ? usual : own;
    };
    return {{"start", either(service.start, fmt::format("pg_ctl -D \"{}\" start",
                                                        postgres.data_directory.string()))},
            {"stop", either(service.stop, "SIGINT to the postmaster (fast shutdown)")},
            {"restart", fmt::format("stop, then {}", either(service.restart, "start"))},
            {"reload", either(service.reload, "SELECT pg_reload_conf()")}};
}

service_view service_view_of(const control_context& ctx, const api::service_request& request) {
    service_view v;
    v.running = ctx.server->last().postmaster != 0;
    v.shutting_down = ctx.server->last().shutting_down;
    const bool interruptible = v.running && ctx.cluster.core().starts_standby();
    v.doing = ctx.host.joining()     ? "joining"
              : ctx.host.upgrading() ? "upgrading"
              : interruptible        ? ""
                                     : ctx.server->doing();
    v.leads = ctx.cluster.leads();
    v.drained = ctx.cluster.durable().is_out_of_service();
    v.paused = ctx.cluster.state()->paused.has_value();
    v.paused_as_primary = v.paused && ctx.cluster.state()->leader == ctx.cluster.id();
    v.failover_meant = request.failover;
    v.forced = request.force;
    const start_verdict verdict = ctx.cluster.core().may_start(platform::boot_now());
    v.may_start_as_it_is = verdict.as_it_is;
    v.stays_down = verdict.stays_down;
    v.primary_known = ctx.cluster.leader() != 0 && ctx.cluster.leader() != ctx.cluster.id() &&
                      ctx.cluster.view().writable;
    if (const auto why = commits_would_wait(ctx.cluster, ctx.peers)) v.holds_commits = why->detail;
    v.handover_advice = advise(ctx.cluster, ctx.peers,
                               api::propose("standby switchover", "To move the primary first"));
    if (parse_service_action(request.action) == service_action::restart)
        v.handover_advice +=
            " " + advise(ctx.cluster, ctx.peers,
                         api::propose("cluster restart", "To restart all nodes in turn"));
    return v;
}

task<result<void>> start_as_planned(const control_context& ctx, service_plan plan,
                                    net::progress_sink progress) {
    using start_as = service_plan::start_as;
    if (plan.start == start_as::nothing) co_return result<void>();
    report(progress, "start", "starting PostgreSQL");
    const boot_time begun = platform::boot_now();
    result<void> up;
    if (plan.start == start_as::primary)
        up = co_await ctx.server->start_as_primary(false);
    else
        up = co_await ctx.server->start_as_standby();
    co_await ctx.server->instance().gate().command().wait();
    co_await ctx.server->observe();
    if (plan.start != start_as::by_daemon) co_return up;
    // Somebody else may be starting it, and after a failure the core goes on trying.
    boot_time deadline = platform::boot_now() + start_limit;
    while (ctx.server->last().core.state != server_state::standby || !ctx.server->doing().empty()) {
        for (const event_history::entry& one : ctx.events.history.decisions())
            if (one.at >= begun && one.what.name == "start_failed")
                co_return error{errc::needs_person, "PostgreSQL did not start on this node",
                                one.what.text, "Fix the problem; repld keeps trying to start it."};
        if (ctx.server->last().core.advances) deadline = platform::boot_now() + start_limit;
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out, "PostgreSQL has not started yet on this node",
                            ctx.peers.own_status().reason, "See \"replctl daemon status\"."};
        co_await ctx.cluster.changes.next(deadline);
    }
    co_return result<void>();
}

task<result<void>> shut_down(server_service& server, bool may_abort, bool restarts) {
    const duration limit = may_abort ? stuck_stop_limit : stop_limit;
    auto stopped = co_await server.stop(postgres::stop_mode::fast, limit, restarts);
    if (stopped) co_return stopped;
    if (may_abort) co_return co_await server.stop(postgres::stop_mode::immediate, stop_limit);
    error why = stopped.error();
    if (why.code == errc::timed_out)
        why.hint =
            "Repeat the command with --force for an immediate shutdown; the next start then runs "
            "crash recovery.";
    co_return why;
}

// Never returns. A stop and a start have no fixed limit, so the caller needs signs of life.
task<void> report_while_waiting(const control_context& ctx, net::progress_sink progress) {
    for (;;) {
        co_await async::delay(service_report_interval);
        const postgres::observation& seen = ctx.server->last();
        if (seen.shutting_down)
            report(progress, "stop", "PostgreSQL is still shutting down");
        else if (seen.core.state == server_state::starting)
            report(progress, "start", "PostgreSQL is still starting");
    }
}

task<result<void>> stop_and_start(const control_context& ctx, service_plan plan,
                                  service_action wanted, net::progress_sink progress) {
    if (plan.stop) {
        report(progress, "stop", "stopping PostgreSQL");
        const auto stopped = co_await shut_down(*ctx.server, plan.may_abort_shutdown,
                                                wanted == service_action::restart);
        if (!stopped) co_return stopped.error();
        co_await ctx.server->observe();
    }
    co_return co_await start_as_planned(ctx, std::move(plan), std::move(progress));
}

// A primary that is restarted in place comes back soon, so clients behind poolers can wait for it.
task<result<void>> while_clients_wait(const control_context& ctx, service_plan plan,
                                      service_action wanted, net::progress_sink progress) {
    const bool comes_back = plan.stop && plan.start == service_plan::start_as::primary;
    result<void> done;
    if (comes_back) done = co_await ctx.poolers.hold_for_restart();
    if (done && plan.in_pause && !(ctx.cluster.leads() && ctx.cluster.state()->paused))
        done = error{errc::refused,
                     fmt::format("cannot {} PostgreSQL on this node", to_string(wanted)),
                     "The cluster was resumed in the meantime.",
                     "Pause it again with \"replctl cluster pause\"."};
    if (done) {
        using asio::experimental::awaitable_operators::operator||;
        auto either = stop_and_start(ctx, std::move(plan), wanted, progress) ||
                      report_while_waiting(ctx, progress);
        auto first = co_await std::move(either);
        done = std::get<0>(std::move(first));
    }
    if (comes_back) co_await ctx.poolers.release_all();
    co_return done;
}

task<result<void>> check_server_program(postgres::local_server& server) {
    std::function<result<void>()> check = [program = server.settings().bin_directory /
                                                     "postgres"]() -> result<void> {
        std::error_code failed;
        if (std::filesystem::exists(program, failed)) return {};
        return error{errc::refused, "PostgreSQL would not start again",
                     fmt::format("Program \"{}\" does not exist.", program.string()),
                     "Correct postgres.bin_directory in repld.yaml."};
    };
    co_return co_await server.on_disk(std::move(check), reload_limit);
}

// A synchronous standby leaves the set first, or commits would wait for degrade_delay. A caller
// that has announced the stop itself also sees to the standby's return.
task<result<void>> change_standby(const control_context& ctx, service_plan plan,
                                  service_action wanted, net::progress_sink progress) {
    const node_id self = ctx.cluster.id();
    const auto& set = ctx.cluster.state()->sync;
    const bool announced = ctx.peers.own_status().shutting_down;
    const bool announces =
        plan.stop && !announced && ctx.cluster.leader() != 0 && set && set->members.contains(self);
    if (announces) {
        ctx.stops->announce(stop_cause::restart);
        co_await ctx.stops->wait_until_dispensable();
    }
    result<void> done;
    if (ctx.cluster.leads())
        done = error{errc::refused,
                     fmt::format("cannot {} PostgreSQL on this node", to_string(wanted)),
                     "This node has become the primary in the meantime."};
    if (done) done = co_await while_clients_wait(ctx, plan, wanted, progress);
    if (announces) ctx.stops->cancel_announcement();
    if (done && !announced && plan.start != service_plan::start_as::nothing)
        co_await await_synchronous(ctx, self, progress);
    co_return done;
}

task<result<void>> execute_plan(const control_context& ctx, const service_plan& plan,
                                service_action wanted, bool checkpoint,
                                const request_context& call) {
    postgres::local_server& server = ctx.server->instance();
    result<void> done;
    if (plan.stop && checkpoint) {
        call.report("checkpoint", "running a checkpoint");
        done = co_await server.checkpoint(checkpoint_limit);
    }
    if (done && plan.stop && plan.start != service_plan::start_as::nothing)
        done = co_await check_server_program(server);
    if (done && wanted == service_action::reload) done = co_await server.reload(reload_limit);
    if (!done) co_return done;
    // No other primary follows in a pause, but a restore may, and it needs these files.
    if (wanted == service_action::stop && plan.in_pause) {
        const bool complete = co_await ctx.server->complete_archive(timeline_history_limit);
        if (!complete)
            call.report("archive",
                        "timeline history files are missing from the archive; a restore might stop "
                        "too early");
    }
    if (!ctx.cluster.leads() && !plan.in_pause)
        co_return co_await change_standby(ctx, plan, wanted, call.progress);
    co_return co_await while_clients_wait(ctx, plan, wanted, call.progress);
}

const char* outcome_text(service_action action, const service_plan& plan) {
    if (plan.waits_for_resume)
        return "PostgreSQL is running on this node as a read-only standby; there is no primary "
               "until \"replctl cluster resume\"";
    switch (action) {
        case service_action::reload: return "reloaded the configuration files";
        case service_action::stop: return "PostgreSQL is stopped on this node";
        case service_action::start: return "PostgreSQL is running on this node";
        case service_action::restart: break;
    }
    return plan.start == service_plan::start_as::nothing
               ? "PostgreSQL is stopped on this node; see \"replctl cluster show\""
               : "restarted PostgreSQL on this node";
}

}  // namespace

task<result<api::service_response>> run_service(const control_context& ctx,
                                                const api::service_request& request,
                                                const request_context& call) {
    if (ctx.server == nullptr) co_return error{errc::refused, "this node is a witness"};
    if (request.list) co_return api::service_response{service_commands(*ctx.host.config.postgres)};
    const auto wanted = parse_service_action(request.action);
    if (!wanted)
        co_return error{errc::usage, fmt::format("invalid action \"{}\"", request.action), "",
                        "Valid actions are start, stop, restart and reload. To promote, use "
                        "\"replctl standby promote\" or \"replctl standby switchover\"."};
    std::optional<api::config_facts> configuration;
    std::optional<std::string> obstacle;
    if (*wanted == service_action::restart) {
        configuration = co_await collect_config_facts(ctx.host);
        if (ctx.cluster.leads() && !request.force) obstacle = co_await why_no_next_start(ctx);
    }
    co_await ctx.server->observe();
    ctx.cluster.advance_clock();
    service_view view = service_view_of(ctx, request);
    if (configuration) view.file_errors = check_config_files(configuration->file_errors);
    if (obstacle) view.file_errors.push_back({*obstacle + ".", "Correct the configuration."});
    const service_plan plan = plan_service(*wanted, view);
    if (plan.refusal) co_return *plan.refusal;
    api::service_response response{
        .node = ctx.host.config.node.name, .action = request.action, .dry_run = request.dry_run};
    if (request.dry_run) {
        response.steps = plan.steps;
        response.text = fmt::format("would {} PostgreSQL on this node", request.action);
        co_return response;
    }
    ctx.events.record(
        {severity::notice,
         "",
         fmt::format("{} requested a {} of PostgreSQL on this node", call.by, request.action),
         {}});
    const bool checkpoint = request.checkpoint && !view.shutting_down;
    const auto done = co_await execute_plan(ctx, plan, *wanted, checkpoint, call);
    if (!done) co_return done.error();
    response.text = outcome_text(*wanted, plan);
    co_return response;
}

}  // namespace repld
