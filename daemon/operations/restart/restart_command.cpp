#include "operations/restart/restart_command.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/restart.hpp"
#include "api/slots.hpp"
#include "api/status.hpp"
#include "features/poolers/pooled_server.hpp"
#include "node/commit_waits.hpp"
#include "node/gather.hpp"
#include "node/limits.hpp"
#include "operations/refusal.hpp"
#include "operations/restart/rolling_restart.hpp"
#include "platform/host.hpp"
#include "policy/successors.hpp"
#include "server/inspect/next_start.hpp"
#include "server/inspect/server_facts.hpp"
#include "server/unlogged_rows.hpp"

namespace repld {

namespace {

using restart_reply = api::reply<api::restart_response>;

constexpr duration restart_facts_limit = std::chrono::seconds(30);

task<restart_node> examine_primary(const node_services& ctx) {
    restart_node node;
    node.facts = co_await collect_server_facts(ctx.host, ctx.server);
    const auto next = co_await check_next_start(ctx.host, *ctx.server);
    if (!next) node.unavailable = one_line(next.error());
    if (!node.facts.answered()) node.unavailable = node.facts.failure.value_or("it is not running");
    node.next = next.value_or(api::next_start{});
    co_return node;
}

task<restart_node> examine_standby(const node_services& ctx, node_id id) {
    restart_node node;
    if (const member* m = ctx.cluster.find(id); m != nullptr && m->drained) co_return node;
    const api::server_facts_request facts_request;
    const auto facts = co_await ctx.peers.call(id, facts_request, restart_facts_limit);
    node.facts = facts.value_or(api::server_facts{});
    if (!node.facts.answered()) {
        node.unavailable = facts ? "PostgreSQL is not responding" : "its repld is unreachable";
        co_return node;
    }
    const api::next_start_request next_request;
    const auto next = co_await ctx.peers.call(id, next_request, restart_facts_limit);
    node.next = next.value_or(api::next_start{});
    co_await ctx.peers.refresh_status(id, look_limit);
    const node_status* status = ctx.peers.status(id);
    if (status != nullptr && status->streaming) node.upstream = status->upstream;
    if (!next) node.unavailable = next.error().message;
    co_return node;
}

// Before PostgreSQL 16 a standby loads the copy of a logical slot only at startup.
void add_pending_slots(const api::slots_response& listed, restart_view& view) {
    for (const api::slot_status& slot : listed.slots)
        for (const api::slot_copy& copy : slot.standbys)
            if (const member* m = view.state->find(copy.node);
                m != nullptr && view.nodes.contains(m->id) &&
                copy.state == api::copy_state::restart_required)
                view.nodes.at(m->id).next.pending.push_back(
                    {.name = fmt::format("slot \"{}\"", slot.name),
                     .running = "staged",
                     .next = "loaded"});
}

// `state` of the view is valid until the next suspension.
task<restart_view> examine_cluster(const node_services& ctx, bool pending_only) {
    std::vector<node_id> ids;
    std::vector<task<restart_node>> questions;
    for (const member& m : ctx.cluster.state()->members) {
        if (m.role != node_role::data || m.leaving) continue;
        ids.push_back(m.id);
        questions.push_back(m.id == ctx.cluster.id() ? examine_primary(ctx)
                                                     : examine_standby(ctx, m.id));
    }
    const auto answers = co_await all_of(std::move(questions));
    const api::slots_request slots_request;
    const auto slots = co_await ctx.peers.call_leader(slots_request);
    restart_view view{ctx.cluster.state(), ctx.cluster.id(), {}, pending_only};
    for (std::size_t i = 0; i < ids.size(); ++i) {
        const member* const m = ctx.cluster.find(ids[i]);
        if (m == nullptr) continue;
        restart_node& node = view.nodes[m->id] = answers[i];
        if (m->id != view.primary) node.unavailable = why_not_restartable(*m, node);
    }
    view.successors = successors(snapshot_of(ctx.cluster, ctx.peers), handover::planned);
    if (slots) add_pending_slots(*slots, view);
    co_return view;
}

// Sets plan.work.successor. Returns why there is none. An unfit standby is the last choice, and
// blocks the restart.
task<std::string> choose_successor(const switchover_context& ctx, restart_plan& plan) {
    if (!plan.lowered.empty())
        co_return fmt::format("the primary has to lower {} first", fmt::join(plan.lowered, ", "));
    const std::set<std::string> unlogged = co_await find_unlogged_rows(ctx);
    if (!unlogged.empty())
        co_return fmt::format("a switchover would empty the unlogged tables in database {}",
                              fmt::join(unlogged, ", "));
    std::string why = "no standby can take over";
    std::vector<api::finding> concerns;  // about the successor
    for (const node_id id : plan.candidates) {
        const member* candidate = ctx.cluster.find(id);
        if (candidate == nullptr) continue;
        const api::switchover_request request{.to = candidate->name, .dry_run = true};
        const auto reply = co_await switch_over_for_restart(ctx, request);
        if (reply && !reply->refused) {
            std::vector<api::finding> found = reply->checks;
            std::erase_if(found,
                          [](const api::finding& f) { return f.check != cause_id::configuration; });
            if (plan.work.successor != 0 && !found.empty()) continue;
            plan.work.successor = id;
            concerns = std::move(found);
            if (concerns.empty()) break;
            continue;
        }
        why = reply ? one_line(reply->refused.value_or(api::refusal{})) : one_line(reply.error());
    }
    for (api::finding& concern : concerns) {
        concern.is = api::finding::verdict::blocked;
        concern.hint =
            R"(Fix or accept the differences that "replctl cluster diff" shows, or use --force.)";
        plan.findings.push_back(std::move(concern));
    }
    if (plan.work.successor != 0) why.clear();
    co_return why;
}

void describe_steps(const cluster_service& cluster, const restart_journal& work,
                    const std::string& why_in_place, api::restart_response& response) {
    const auto name = [&cluster](node_id id) { return api::name_or_id(*cluster.state(), id); };
    const auto add = [&](node_id id, std::string step) {
        response.nodes.push_back(name(id));
        response.steps.push_back(std::move(step));
    };
    const std::string own = name(cluster.id());
    response.primary = work.successor != 0 ? name(work.successor) : own;
    for (const node_id id : work.before) add(id, fmt::format("restart standby \"{}\"", name(id)));
    if (work.successor != 0)
        add(cluster.id(), fmt::format(R"(switch over to "{}", and start "{}" as its standby)",
                                      response.primary, own));
    else if (work.postmaster != 0)
        add(cluster.id(),
            fmt::format("restart the primary \"{}\" in place ({})", own, why_in_place));
    for (const node_id id : work.after) add(id, fmt::format("restart standby \"{}\"", name(id)));
}

// A skipped node or a delayed standby may still run with its old values.
task<void> verify_restart(const node_services& ctx, restart_reply& reply) {
    const restart_view view = co_await examine_cluster(ctx, true);
    for (const auto& [id, node] : view.nodes) {
        const std::string name = ctx.cluster.quoted_name(id);
        if (!node.unavailable.empty())
            reply.notices.push_back(fmt::format("could not check {}: {}", name, node.unavailable));
        for (const api::pending_parameter& each : node.next.pending)
            reply.notices.push_back(
                fmt::format("{} is still {} on {}; repeat the restart later, with --pending",
                            each.name, each.running, name));
    }
    if (!reply.notices.empty()) reply.exit_code = api::exit_problems;
}

task<restart_reply> handle_restart(const switchover_context& ctx, api::restart_request request,
                                   request_context call) {
    if (auto free = ctx.operations.check(operation::kind::restart); !free) co_return free.error();
    const operation_guard status = request.dry_run
                                       ? std::make_shared<active_operation>()
                                       : ctx.operations.acquire(operation::kind::restart).value();
    status->title = "rolling restart";
    status->by = call.by;
    status->pause = platform::random_nonce();
    restart_plan plan;
    std::string why_in_place;
    api::restart_response response{.text = {}, .dry_run = request.dry_run};
    {
        progress_reporter progress(ctx.host.loop.get_executor(), call.progress);
        progress.copy_to(status->progress);
        progress.at("checks", "checking all nodes");
        co_await await_synchronous_standbys(ctx);
        restart_view view = co_await examine_cluster(ctx, request.pending);
        if (!ctx.cluster.leads() || !view.nodes.contains(view.primary))
            co_return error{errc::refused, "the primary changed during the checks", "",
                            "Try again."};
        view.allow_degraded = request.allow_degraded;
        plan = plan_restart(view);
        if (plan.restarts_primary && !refusal_by(plan.findings, request.force))
            why_in_place = co_await choose_successor(ctx, plan);
        response.refused = refusal_by(plan.findings, request.force, "cannot restart the cluster");
    }
    response.checks = plan.findings;
    if (response.refused) {
        response.text = response.refused->message;
        co_return restart_reply(std::move(response), {}, api::exit_code_of(errc::refused));
    }
    restart_journal& work = plan.work;
    if (plan.restarts_primary) work.postmaster = ctx.server->last().postmaster;
    work.force = request.force;
    work.allow_degraded = request.allow_degraded;
    work.by = call.by;
    work.pause = status->pause.value_or(0);
    describe_steps(ctx.cluster, work, why_in_place, response);
    const char* const scope = plan.restarts_primary ? "the cluster" : "only standbys";
    if (response.steps.empty()) {
        response.text = "no restart is pending; nothing to do";
    } else if (request.dry_run) {
        response.text =
            fmt::format("would restart {}, leaving \"{}\" as the primary", scope, response.primary);
    } else {
        ctx.events.record(
            {severity::notice, "", fmt::format("{} requested a rolling restart", call.by), {}});
        rolling_restart restart(ctx, *status, work, call.progress);
        const auto done = co_await restart.run(false);
        if (!done) co_return done.error();
        response.text = fmt::format("restarted {}; \"{}\" is the primary", scope, response.primary);
    }
    const bool verifies = !request.dry_run && (request.force || !response.steps.empty());
    restart_reply reply = std::move(response);
    if (verifies) co_await verify_restart(ctx, reply);
    co_return reply;
}

}  // namespace

void add_restart_command(command_table& table, const switchover_context& ctx) {
    table.add<api::restart_request>(handle_restart, ctx);
}

}  // namespace repld
