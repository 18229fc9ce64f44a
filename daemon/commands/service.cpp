// `node service`: the PostgreSQL of this node started, stopped, restarted or reloaded by hand,
// through the daemon, which knows the consequences.
#include "checks/own_facts.hpp"
#include "commands/service_plan.hpp"
#include "commands/table.hpp"
#include "operations/rejoin/rejoin.hpp"
#include "platform/boottime.hpp"
#include "poolers/hold_clients.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/node_status.hpp"
#include "status/told_values.hpp"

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
json service_actions(const node_parts& here) {
    const auto& service = here.config.postgres->service;
    const std::string pg_ctl =
        "pg_ctl -D \"" + here.config.postgres->data_directory.string() + "\" ";
    const auto row = [](const char* name, const std::string& own, const std::string& usual) {
        return json{{"action", name}, {"command", own.empty() ? usual : own}};
    };
    const std::string again = service.restart.empty() ? "" : "stop, then " + service.restart;
    return json::array({row("start", service.start, pg_ctl + "start"),
                        row("stop", service.stop, "SIGINT to the postmaster (a fast stop)"),
                        row("restart", again, "stop, then start"),
                        row("reload", service.reload, "SELECT pg_reload_conf()")});
}

service_view service_view_of(const node_parts& here, const json& args) {
    service_view v;
    v.running = here.server->last().postmaster != 0;
    v.shutting_down = here.server->last().shutting_down;
    v.doing = here.joining.under_way()        ? "joining with"
              : here.operations.owns_server() ? "upgrading"
                                              : here.server->doing();
    v.leads = here.leads();
    v.paused = here.state()->paused.has_value();
    v.failover_meant = args.value("failover", false);
    v.forced = args.value("force", false);
    v.may_start_as_it_is = here.core.core().may_start(platform::boot_now()).as_it_is;
    v.primary_known = here.leader() != 0 && here.leader() != here.config.node.id &&
                      here.core.core().view().writable;
    if (const auto why = commits_would_wait(here)) v.holds_commits = why->detail;
    return v;
}

// Starts the server by the plan. A primary is allowed only after one more check right before.
task<result<void>> start_by_hand(node_parts& here, service_plan plan, net::progress_sink progress) {
    using start_as = service_plan::start_as;
    if (plan.start == start_as::nothing) co_return result<void>();
    report(progress, "start", "starts PostgreSQL");
    if (plan.start == start_as::primary) {
        here.core.feed(tick{platform::realtime_since_epoch()});
        const start_verdict verdict = here.core.core().may_start(platform::boot_now());
        if (!verdict.as_it_is)
            co_return error{errc::needs_person, "PostgreSQL of this node is stopped",
                            "It may not come up as the primary any more: " + verdict.reason + ".",
                            "See \"replctl cluster show\"."};
        const auto up = co_await here.server->server().start_as_primary(start_limit);
        co_await here.server->look();
        co_return up;
    }
    if (plan.start == start_as::standby) {
        const auto up = co_await here.server->server().start_as_standby(start_limit);
        co_await here.server->look();
        co_return up;
    }
    // The core may have seen by itself that it is stopped; then this is refused and it comes up
    // too.
    if (here.server->last().core.state == server_state::stopped) {
        const rejoin_now order;
        static_cast<void>(co_await here.core.request(order, commit_limit));
    }
    boot_time deadline = platform::boot_now() + start_limit;
    while (here.server->last().core.state != server_state::standby ||
           !here.server->doing().empty()) {
        if (here.server->last().core.advances) deadline = platform::boot_now() + start_limit;
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out, "PostgreSQL of this node is not up yet",
                            own_status(here).reason, "See \"replctl daemon status\"."};
        co_await here.changes.next(deadline);
    }
    co_return result<void>();
}

task<result<void>> stop_by_hand(node_parts& here, bool may_abort) {
    postgres::local_server& server = here.server->server();
    const duration limit = may_abort ? stuck_stop_limit : stop_limit;
    auto stopped = co_await server.stop(postgres::stop_mode::fast, limit);
    if (stopped) co_return stopped;
    if (may_abort) co_return co_await server.stop(postgres::stop_mode::immediate, stop_limit);
    error why = stopped.error();
    if (why.code == errc::timed_out)
        why.hint =
            "Repeat the command with --force for an immediate shutdown; the next start "
            "then runs crash recovery.";
    co_return why;
}

// Never returns. A stop and a start have no fixed limit, so the caller needs signs of life.
task<void> report_while_waiting(node_parts& here, net::progress_sink progress) {
    asio::steady_timer pause(here.loop);
    for (;;) {
        pause.expires_after(service_report_interval);
        co_await pause.async_wait(as_result);
        const postgres::observation& seen = here.server->last();
        if (seen.shutting_down)
            report(progress, "stop", "PostgreSQL is still shutting down");
        else if (seen.core.state == server_state::starting)
            report(progress, "start", "PostgreSQL is still starting");
    }
}

task<result<void>> stop_and_start(node_parts& here, service_plan plan, service_action wanted,
                                  net::progress_sink progress) {
    if (plan.stop) {
        report(progress, "stop", "stops PostgreSQL");
        if (wanted == service_action::restart) here.server->server().start_by_restart();
        const auto stopped = co_await stop_by_hand(here, plan.may_abort_shutdown);
        if (!stopped) co_return stopped.error();
        here.server->expect_no_restart();
        co_await here.server->look();
    }
    co_return co_await start_by_hand(here, std::move(plan), std::move(progress));
}

// A primary that is restarted in place comes back soon, so clients behind poolers can wait for it.
task<result<void>> while_clients_wait(node_parts& here, service_plan plan, service_action wanted,
                                      net::progress_sink progress) {
    const bool comes_back = plan.stop && plan.start == service_plan::start_as::primary;
    result<void> done;
    if (comes_back) done = co_await hold_for_restart(here);
    if (done && plan.in_pause && !(here.leads() && here.state()->paused))
        done = error{errc::refused,
                     std::string("cannot ") + to_string(wanted) + " PostgreSQL of this node",
                     "The pause of the cluster has ended meanwhile.",
                     "Pause it again: \"replctl cluster pause\"."};
    if (done) {
        using asio::experimental::awaitable_operators::operator||;
        auto either = stop_and_start(here, std::move(plan), wanted, progress) ||
                      report_while_waiting(here, progress);
        auto first = co_await std::move(either);
        done = std::get<0>(std::move(first));
    }
    if (comes_back) co_await release_clients_of_all(here);
    co_return done;
}

}  // namespace

task<json> api_service(node_parts& here, command_call call) {
    if (!here.server) co_return refuse({errc::refused, "this node is a witness", "", ""});
    if (call.args.value("list", false)) co_return answer({{"actions", service_actions(here)}});
    const auto word = call.args.value("action", std::string());
    const auto wanted = parse_service_action(word);
    if (!wanted)
        co_return refuse({errc::usage, "there is no action \"" + word + "\"", "",
                          "There are: start, stop, restart, reload. To promote, use \"replctl "
                          "standby promote\" or \"replctl standby switchover\"."});
    json configuration;
    if (*wanted == service_action::restart) configuration = co_await own_configuration(here);
    here.server->expect_no_restart();
    co_await here.server->look();
    here.core.feed(tick{platform::realtime_since_epoch()});
    service_view view = service_view_of(here, call.args);
    view.file_errors = judge_files(configuration);
    const service_plan plan = plan_service(*wanted, view);
    if (plan.refusal) co_return refuse(*plan.refusal);
    const bool dry_run = call.args.value("dry_run", false);
    json result = {{"node", here.config.node.name},
                   {"action", word},
                   {"dry_run", dry_run},
                   {"steps", plan.steps}};
    if (dry_run) {
        result["text"] = "would " + word + " PostgreSQL of this node";
        co_return answer(std::move(result));
    }
    here.tell(
        {severity::notice,
         "",
         call.args.value("by", std::string()) + " asks to " + word + " PostgreSQL of this node",
         {}});
    if (plan.stop && !view.shutting_down && call.args.value("checkpoint", false)) {
        report(call.progress, "checkpoint", "writes a checkpoint");
        const auto written = co_await here.server->server().checkpoint(checkpoint_limit);
        if (!written) co_return refuse(written.error());
    }
    if (plan.stop && plan.start != service_plan::start_as::nothing) {
        std::function<repld::result<void>()> look =
            [bin = here.server->server().settings().bin_directory]() -> repld::result<void> {
            std::error_code failed;
            if (std::filesystem::exists(bin / "postgres", failed)) return {};
            return error{errc::refused, "PostgreSQL could not be started again",
                         "There is no program \"" + (bin / "postgres").string() + "\".",
                         "Correct postgres.bin_directory."};
        };
        const auto there = co_await here.server->server().on_disk(std::move(look), reload_limit);
        if (!there) co_return refuse(there.error());
    }
    if (*wanted == service_action::reload) {
        const auto done = co_await here.server->server().reload(reload_limit);
        if (!done) co_return refuse(done.error());
    }
    // No other primary follows in a pause, and a restore may: it goes by these files.
    if (*wanted == service_action::stop && plan.in_pause) {
        const bool whole = co_await here.archive->complete(timeline_history_limit);
        if (!whole)
            report(call.progress, "archive",
                   "the archive lacks history files of timelines: a restore may end too early");
    }
    const auto done = co_await while_clients_wait(here, plan, *wanted, call.progress);
    if (!done) co_return refuse(done.error());
    result["text"] = *wanted == service_action::reload  ? "it reads its configuration files again"
                     : *wanted == service_action::stop  ? "PostgreSQL of this node is stopped"
                     : *wanted == service_action::start ? "PostgreSQL of this node runs"
                     : plan.start == service_plan::start_as::nothing
                         ? "PostgreSQL of this node is stopped; see \"replctl cluster show\""
                         : "PostgreSQL of this node was restarted";
    result.erase("steps");
    co_return answer(std::move(result));
}

}  // namespace repld
