#include "operations/switchover/planned.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/status.hpp"
#include "node/limits.hpp"
#include "operations/refusal.hpp"
#include "platform/time_text.hpp"

namespace repld {

namespace {

constexpr duration planned_interval = std::chrono::seconds(1);

// Exact to the second.
std::string time_text(duration since_1970) {
    return platform::utc_text(since_1970, "%FT%TZ");
}

std::string refusal_text(const api::reply<api::switchover_response>& reply) {
    if (!reply) return one_line(reply.error());
    return one_line(reply->refused.value_or(api::refusal{"it was refused"}));
}

// Begins the switchover. Returns why the plan has to be dropped; empty: it does not.
task<std::string> begin_if_due(const node_services& ctx, planned_switchover plan) {
    const cluster_service& cluster = ctx.cluster;
    const auto moment = judge_planned(plan, cluster.id(), platform::realtime_since_epoch());
    if (moment == planned_moment::waits) co_return std::string();
    const std::string what = fmt::format("the switchover to {} scheduled by {} for {}",
                                         cluster.quoted_name(plan.to), plan.by, time_text(plan.at));
    if (moment == planned_moment::missed)
        co_return fmt::format(
            "{} was dropped because it could not start within five minutes of that time", what);
    if (moment == planned_moment::not_ours && plan.to == cluster.id())
        co_return fmt::format("{} was dropped because that node is already the primary", what);
    if (moment == planned_moment::not_ours)
        co_return fmt::format("{} was dropped because {} is now the primary", what,
                              cluster.quoted_name(cluster.id()));
    const member* target = cluster.find(plan.to);
    if (target == nullptr)
        co_return fmt::format("{} was dropped because that node is no longer a member", what);
    ctx.events.log.info(fmt::format("starting {}", what));
    const api::switchover_request request{
        .to = target->name,
        .force = plan.force,
        .stop_limit = std::chrono::duration_cast<std::chrono::seconds>(plan.stop_limit),
        .by = plan.by,
        .planned = plan.id};
    // On the leader it ends when the switchover does, by a limit of its own.
    const auto reply = co_await ctx.peers.call_leader(request, peer_service::forward_limit);
    // A switchover that has begun is not planned any more. Its own events say how it ends.
    const auto& left = cluster.state()->planned;
    if (!cluster.leads() || !left || left->id != plan.id) co_return std::string();
    co_return fmt::format("{} was refused: {}", what, refusal_text(reply));
}

task<void> carry_out_plan(node_services ctx) {
    // The creator of a cluster leads before anything is agreed on.
    if (!ctx.cluster.leads() || !ctx.cluster.view().writable || ctx.cluster.state() == nullptr ||
        !ctx.cluster.state()->planned)
        co_return;
    const planned_switchover plan = *ctx.cluster.state()->planned;
    std::string why = co_await begin_if_due(ctx, plan);
    if (why.empty()) co_return;
    // Reported only when it is certain that no node will begin it.
    const forget_planned order{plan.id};
    const auto gone = co_await ctx.cluster.request(order, commit_limit);
    if (gone) ctx.events.record({severity::error, "switchover_dropped", std::move(why), {}});
}

}  // namespace

task<result<api::switchover_response>> schedule_switchover(const node_services& ctx, node_id to,
                                                           api::switchover_request request,
                                                           api::switchover_response response) {
    constexpr std::chrono::seconds none{0};
    cluster_service& cluster = ctx.cluster;
    const std::string own = cluster.quoted_name(cluster.id());
    const duration now = platform::realtime_since_epoch();
    const duration at = request.in > none ? now + *request.in : request.at.value_or(none);
    if (at <= now)
        co_return error{errc::usage, "cannot schedule a switchover in the past",
                        fmt::format("The time on the primary {} is {}.", own, time_text(now))};
    if (at > now + planned_ahead_max)
        co_return error{errc::usage, "cannot schedule a switchover more than 31 days ahead"};
    if (!request.dry_run) {
        plan_switchover order;
        order.plan.to = to;
        order.plan.at = at;
        order.plan.stop_limit = request.stop_limit.value_or(none);
        order.plan.force = request.force;
        order.plan.by = request.by;
        const auto stored = co_await cluster.request(std::move(order), commit_limit);
        if (!stored) co_return stored.error();
        response.operation = api::encode(api::describe_switchover(*cluster.state()));
        ctx.events.record({severity::notice,
                           "switchover_planned",
                           fmt::format("{} scheduled a switchover to {} for {}", request.by,
                                       cluster.quoted_name(to), time_text(at)),
                           {}});
    }
    response.at = std::chrono::duration_cast<std::chrono::seconds>(at);
    response.text =
        fmt::format("{} the switchover from {} to {}",
                    request.dry_run ? "would schedule" : "scheduled", own, cluster.quoted_name(to));
    co_return response;
}

void add_planned_switchover_job(scheduler& jobs, const node_services& ctx) {
    jobs.add({.name = "scheduled switchover",
              .runs_in = all_but(situation::shutdown),
              .interval = every(planned_interval),
              .runs_at_start = false,
              .run = std::bind_front(carry_out_plan, ctx)});
}

}  // namespace repld
