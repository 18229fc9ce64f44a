#include "operations/abort.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/upgrade.hpp"
#include "node/limits.hpp"
#include "operations/paused_server.hpp"
#include "operations/switchover/asked_switchovers.hpp"

namespace repld {

namespace {

using abort_reply = api::reply<api::abort_response>;
using request_stage = asked_switchover::stage;

constexpr duration abort_limit = std::chrono::seconds(45);

api::host_operation_response describe_own(const cluster_service& cluster,
                                          const operation_lock& operations) {
    const active_operation* const running = operations.current();
    if (running == nullptr) return {};
    return {api::host_operation{.id = std::to_string(running->pause.value_or(0)),
                                .kind = name_of(running->is),
                                .title = running->title,
                                .node = cluster.own_member().name,
                                .phase = name_of(running->at),
                                .step = running->step,
                                .progress = running->progress,
                                .by = running->by,
                                .abortable = !running->why_no_abort(),
                                .abort_requested = running->abort_requested}};
}

// A switchover comes first, then an operation on this host, then one on the leader's.
task<api::cluster_status_response> handle_status(const abort_context& context) {
    api::cluster_status_response response{context.summary()};
    if (response.operation) co_return response;
    response.on_host = describe_own(context.cluster, context.operations).operation;
    if (response.on_host || !another_leads(context.cluster)) co_return response;
    const api::host_operation_request request;
    const auto reply = co_await context.peers.call(context.cluster.leader(), request);
    if (reply) response.on_host = reply->operation;
    co_return response;
}

abort_target what_to_abort(const abort_context& context) {
    const cluster_state& state = *context.cluster.state();
    const active_operation* const running = context.operations.current();
    // A clone runs on a standby, where the operator may also mean the leader's switchover.
    const bool clone = running != nullptr && running->is == operation::kind::clone;
    const node_status* const leader = context.peers.status(context.cluster.leader());
    const bool pending = state.planned || (leader != nullptr && !leader->waiting.empty());
    abort_view v;
    v.upgrade = running != nullptr;
    v.new_serves = v.upgrade && running->at == operation::phase::finishing;
    v.switchover = state.switchover || !context.requested.at(request_stage::waits).empty() ||
                   (clone && pending);
    v.leads = context.cluster.leads();
    v.another_leads = !clone && another_leads(context.cluster);
    return target_of_abort(v);
}

// Needs neither the lead nor a majority.
task<abort_reply> abort_host_operation(operation_lock& operations, bool dry_run) {
    const active_operation& running = *operations.current();
    if (const auto why = running.why_no_abort()) co_return *why;
    const operation::kind kind = running.is;
    if (kind == operation::kind::restart) {
        if (dry_run)
            co_return api::abort_response{
                {}, false, true, "would stop the rolling restart after the current node"};
        const auto stopped = co_await operations.abort(kind, abort_limit);
        if (!stopped) co_return stopped.error();
        co_return api::abort_response{{}, true, false, "stopped the rolling restart"};
    }
    const std::string what =
        kind == operation::kind::upgrade ? "PostgreSQL upgrade" : running.title;
    if (dry_run)
        co_return api::abort_response{{}, false, true, fmt::format("would undo the {}", what)};
    const auto undone = co_await operations.abort(kind, abort_limit);
    if (!undone) co_return undone.error();
    co_return api::abort_response{
        {},
        true,
        false,
        kind == operation::kind::clone
            ? fmt::format("stopped the {}; after --discard or --in-place the old data is gone, so "
                          "repeat that command; otherwise the data directory is unchanged",
                          what)
            : fmt::format("undid the {}; the old server is running as before", what)};
}

task<void> abort_requested(const abort_context& context, std::string by) {
    context.requested.abort(by);
    context.peers.publish_status();
    context.cluster.changes.notify();
    // One that the core is deciding on can be undone as soon as it has begun.
    const auto decided = [&context] {
        return context.requested.at(request_stage::ordered).empty();
    };
    co_await context.cluster.changes.until(decided, platform::boot_now() + commit_limit);
}

std::string report_not_begun(const abort_context& context, const node_set& targets,
                             const std::string& by, bool dry_run) {
    std::vector<std::string> names;
    for (const node_id to : targets) names.push_back(context.cluster.quoted_name(to));
    const std::string what = fmt::format("the switchover to {}", fmt::join(names, " and "));
    if (dry_run) return fmt::format("would abort {}, which has not started", what);
    std::string text = fmt::format("aborted {} before it started", what);
    context.events.record({severity::notice, "", fmt::format("{} {}", by, text), {}});
    return text;
}

task<result<std::string>> cancel_planned_switchover(const abort_context& context, std::string what,
                                                    std::string by, bool dry_run) {
    if (dry_run) co_return fmt::format("would cancel {}", what);
    forget_planned order{context.cluster.state()->planned->id};
    const auto done = co_await context.cluster.request(std::move(order), commit_limit);
    if (!done) co_return done.error();
    context.events.record({severity::notice,
                           "switchover_cancelled",
                           fmt::format("{} was cancelled by {}", what, by),
                           {}});
    co_return fmt::format("cancelled {}", what);
}

task<result<std::string>> undo_switchover(cluster_service& cluster, std::string what,
                                          std::string by, bool dry_run) {
    const switchover_plan plan = *cluster.state()->switchover;
    if (dry_run && plan.at == switchover_plan::phase::handing_over)
        co_return std::string("would refuse to abort: the handover is already in progress");
    if (dry_run) co_return fmt::format("would undo {}", what);
    abort_switchover order{by};
    const auto decided = co_await cluster.request(std::move(order), commit_limit);
    if (!decided) co_return decided.error();
    const auto over = [&cluster, id = plan.id] {
        const auto& running = cluster.state()->switchover;
        return !cluster.leads() || !running || running->id != id;
    };
    const bool ended = co_await cluster.changes.until(over, platform::boot_now() + abort_limit);
    if (!ended)
        co_return error{errc::timed_out, fmt::format("{} is still being undone", what), "",
                        "See \"replctl cluster status --operation\"."};
    if (!cluster.leads())
        co_return error{errc::needs_person,
                        fmt::format("this node lost the primary role while undoing {}", what), "",
                        "See \"replctl cluster explain\"."};
    co_return fmt::format("undid {}; {} is still the primary", what,
                          cluster.quoted_name(cluster.id()));
}

task<abort_reply> handle_abort(const abort_context& context, api::abort_request request,
                               request_context call) {
    const bool dry_run = request.dry_run;
    const abort_target target = what_to_abort(context);
    if (target == abort_target::upgrade)
        co_return co_await abort_host_operation(context.operations, dry_run);
    if (target == abort_target::ask_leader)
        co_return co_await context.peers.forward_to_leader(request, call, abort_limit);
    const node_set not_begun = context.requested.at(request_stage::waits);
    if (!dry_run) co_await abort_requested(context, call.by);
    const auto switchover = api::describe_switchover(*context.cluster.state());
    api::abort_response response{switchover, !dry_run, dry_run, ""};
    if (switchover) {
        result<std::string> text = std::string();
        const std::string what = fmt::format("switchover to \"{}\"", switchover->to);
        if (context.cluster.state()->switchover)
            text = co_await undo_switchover(context.cluster, fmt::format("the {}", what), call.by,
                                            dry_run);
        else
            text = co_await cancel_planned_switchover(context, fmt::format("the planned {}", what),
                                                      call.by, dry_run);
        if (!text) co_return text.error();
        response.text = *text;
    } else if (!not_begun.empty()) {
        response.text = report_not_begun(context, not_begun, call.by, dry_run);
    } else {
        if (!dry_run) response.aborted = co_await context.cancel_upgrade_trial();
        response.text =
            response.aborted ? "cancelled the trial upgrade" : "no operation is in progress";
    }
    co_return response;
}

}  // namespace

void add_abort_commands(command_table& table, const abort_context& context) {
    table.add<api::cluster_status_request>(handle_status, context);
    table.add<api::abort_request>(handle_abort, context);
    table.add<api::host_operation_request>(describe_own, std::cref(context.cluster),
                                           std::cref(context.operations));
}

}  // namespace repld
