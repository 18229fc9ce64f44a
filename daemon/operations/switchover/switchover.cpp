#include "operations/switchover/switchover.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/failover.hpp"
#include "api/names.hpp"
#include "core/quorum.hpp"
#include "core/upstream.hpp"
#include "features/archive/archive_monitor.hpp"
#include "features/poolers/pooled_server.hpp"
#include "features/poolers/pooler_coordinator.hpp"
#include "features/slots/slot_publisher.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "operations/refusal.hpp"
#include "operations/switchover/planned.hpp"
#include "operations/switchover/switchover_target.hpp"
#include "policy/verdicts.hpp"
#include "postgres/server/control/start_gate.hpp"
#include "report/explain/remedies.hpp"
#include "server/inspect/server_facts.hpp"
#include "server/server_host.hpp"

namespace repld {

namespace {

using switchover_reply = api::reply<api::switchover_response>;

constexpr std::chrono::seconds stop_limit_max = std::chrono::minutes(10);

std::chrono::milliseconds in_milliseconds(duration d) {
    return std::chrono::duration_cast<std::chrono::milliseconds>(d);
}

// This node, and the standbys that stream now. Others were in trouble before the switchover.
node_set expected_standbys(const node_services& ctx) {
    node_set ids{ctx.cluster.id()};
    const api::obstacles own = ctx.peers.own_status().commits.value_or(api::obstacles());
    if (!std::ranges::all_of(own, &api::obstacle::partial)) ids.clear();
    for (const standby_seen& s : ctx.server->last().core.standbys) ids.insert(s.id);
    for (const member& m : ctx.cluster.state()->members)
        if (const node_status* s = ctx.peers.status(m.id); s != nullptr && s->streaming)
            ids.insert(m.id);
    return ids;
}

bool is_delayed_standby(const node_status* status) {
    return status != nullptr && has_obstacle(*status, api::obstacle_cause::held_back);
}

// Returns the standbys that do not stream from `upstream`. Waits only for the `expected` ones that
// are not delayed, and only while their daemons are reachable and no other node has become the
// primary.
task<node_set> wait_for_standbys(const node_services& ctx, node_id upstream, node_set expected,
                                 boot_time deadline, const request_context& call) {
    boot_time reported_at{};
    for (;;) {
        const cluster_state& state = *ctx.cluster.state();
        const node_status own = ctx.peers.own_status();
        node_set missing;
        node_set awaited;
        for (const member& m : state.members) {
            if (m.role != node_role::data || m.id == upstream || m.leaving) continue;
            const node_status* s = m.id == ctx.cluster.id() ? &own : ctx.peers.status(m.id);
            // A cascading standby follows through its own upstream.
            if (s != nullptr && s->streaming &&
                (s->upstream == upstream ||
                 (s->upstream != 0 && s->upstream == wished_upstream(state, m.id))))
                continue;
            missing.insert(m.id);
            if (expected.contains(m.id) && !is_delayed_standby(s) &&
                (s == &own || ctx.peers.is_linked(m.id)))
                awaited.insert(m.id);
        }
        const boot_time now = platform::boot_now();
        const bool replaced = ctx.cluster.leader() != 0 && ctx.cluster.leader() != upstream;
        if (awaited.empty() || replaced || now >= deadline) co_return missing;
        if (now - reported_at >= switchover_report_interval) {
            call.report("standbys", fmt::format("waiting for {} to start streaming",
                                                quoted_names(state, awaited)));
            reported_at = now;
        }
        co_await ctx.cluster.changes.next(deadline);
    }
}

// The steps of a running switchover, each with the time at which it was first seen.
class step_log {
public:
    explicit step_log(const request_context& call) : call_(call) {}

    void enter(const std::string& name, const std::string& text) {
        const boot_time now = platform::boot_now();
        if (current_ == name && now - reported_at_ < switchover_report_interval) return;
        call_.report(name, text);
        if (current_ != name)
            lines_.push_back(fmt::format("{} ms: {}", in_milliseconds(now - begun_).count(), text));
        current_ = name;
        reported_at_ = now;
    }
    [[nodiscard]] boot_time begun() const { return begun_; }
    [[nodiscard]] const std::string& current() const { return current_; }
    [[nodiscard]] const std::vector<std::string>& lines() const { return lines_; }

private:
    const request_context& call_;
    const boot_time begun_ = platform::boot_now();
    boot_time reported_at_ = begun_;
    std::string current_;
    std::vector<std::string> lines_;
};

// Waits until another node is writable. Returns how long there was no writable primary.
task<result<duration>> wait_for_handover(const switchover_context& ctx, node_id to, nonce id,
                                         wait_limit& limit, step_log& steps) {
    using phase = switchover_plan::phase;
    cluster_service& cluster = ctx.cluster;
    const std::string own = cluster.quoted_name(cluster.id());
    const std::string target = cluster.quoted_name(to);
    std::optional<boot_time> stopping;
    bool handed_over = false;
    for (;;) {
        const boot_time now = platform::boot_now();
        const std::optional<switchover_plan>& plan = cluster.state()->switchover;
        const node_view view = cluster.view();
        if (view.leader != 0 && view.leader != cluster.id() && view.writable) {
            steps.enter("writable",
                        fmt::format("{} is writable", cluster.quoted_name(view.leader)));
            co_return now - stopping.value_or(steps.begun());
        }
        if (!cluster.leads() && plan && plan->at != phase::handing_over) {
            handed_over = true;
            steps.enter("failover",
                        fmt::format("{} stopped without a handover, so commits may be lost; "
                                    "\"replctl cluster explain\" describes the failover",
                                    own));
            if (cluster.state()->settings.failover == failover_mode::manual ||
                view.failovers_rest > duration::zero())
                co_return error{errc::needs_person,
                                fmt::format("{} stopped without a handover", own),
                                "Automatic failover is off.",
                                R"(Run "replctl cluster explain" for the next step.)"};
        } else if (!cluster.leads()) {
            handed_over = true;
            steps.enter("promotion", fmt::format("promoting {}", target));
        } else if (!plan || plan->id != id) {
            // After the handover the target may not be elected; then this node leads again.
            std::string why = ctx.events.history.switchover_undone();
            if (why.empty() && handed_over)
                why = fmt::format("{} was not elected in time.", target);
            co_return error{errc::failed_undone,
                            fmt::format("the switchover to {} was undone", target), why,
                            fmt::format("{} is still the primary.", own)};
        } else if (ctx.server_tasks->holds_clients()) {
            if (ctx.poolers.in_switchover()) steps.enter("poolers", "pausing the poolers");
        } else if (plan->at == phase::preparing) {
            steps.enter("checkpoint", fmt::format("running a checkpoint on {}", own));
        } else if (plan->at == phase::stopping) {
            if (!stopping) stopping = now;
            steps.enter("stop", fmt::format("stopping PostgreSQL on {}", own));
        } else {
            steps.enter("handover", fmt::format("handing the primary role over to {}", target));
        }
        // The stop and the promotion end by themselves when they stall.
        if (cluster.leads() || view.leader == to) limit.note_progress();
        if (now >= limit.at())
            co_return error{errc::timed_out,
                            "timed out waiting for the switchover, which is still in progress",
                            steps.current(), "See \"replctl cluster show\"."};
        co_await cluster.changes.next(limit.at());
    }
}

// How much longer commits waited on the new primary, which has just become writable. Nothing: they
// still do.
task<std::optional<duration>> wait_for_commits(const node_services& ctx, node_id to,
                                               boot_time deadline, step_log& steps) {
    const boot_time begun = platform::boot_now();
    const api::await_commits_request request;
    duration asked_after{};
    for (;;) {
        const auto reply = co_await ctx.peers.call(to, request, commit_limit);
        // [previous release] It does not know the request.
        if (!reply && reply.answered) co_return duration::zero();
        if (reply && reply->waited) co_return asked_after + *reply->waited;
        if (!reply || ctx.cluster.leader() != to || platform::boot_now() >= deadline)
            co_return std::nullopt;
        steps.enter("commits", "waiting for a synchronous standby to confirm commits");
        asked_after = platform::boot_now() - begun;
    }
}

task<switchover_reply> watch_switchover(const switchover_context& ctx, node_id to,
                                        api::switchover_response response, wait_limit limit,
                                        const request_context& call) {
    cluster_service& cluster = ctx.cluster;
    const std::string target = cluster.quoted_name(to);
    node_set expected = expected_standbys(ctx);
    const nonce id = cluster.state()->switchover ? cluster.state()->switchover->id : 0;
    step_log steps(call);
    const auto interrupted = co_await wait_for_handover(ctx, to, id, limit, steps);
    if (!interrupted) co_return interrupted.error();
    if (cluster.leader() != to)
        co_return error{errc::needs_person,
                        fmt::format("the switchover ended with {} as the primary",
                                    cluster.quoted_name(cluster.leader())),
                        fmt::format("{} was not elected.", target),
                        "See \"replctl cluster explain\"."};
    const boot_time writable_at = platform::boot_now();
    const auto blocked = co_await wait_for_commits(ctx, to, limit.at(), steps);
    const duration outage = *interrupted + blocked.value_or(platform::boot_now() - writable_at);
    const auto has_vote = [&cluster] { return !single_vote_is_moving(*cluster.state()); };
    const bool moved = co_await cluster.changes.until(has_vote, limit.at());
    if (!moved)
        co_return error{errc::timed_out,
                        fmt::format("{} is the primary but has no vote yet", target),
                        "It depends on this host until the cluster's only vote has moved.",
                        "See \"replctl cluster show\"."};
    const node_set missing =
        co_await wait_for_standbys(ctx, to, std::move(expected), limit.at(), call);
    // The operator's next step may be a reboot of this host.
    co_await ctx.server->instance().gate().command().wait();
    if (cluster.leader() != to && (cluster.leader() != 0 || !missing.empty()))
        co_return error{errc::needs_person,
                        fmt::format("{} was promoted, but has lost the primary role since", target),
                        cluster.leader() == 0 ? "This node knows of no primary."
                                              : fmt::format("The primary is {}.",
                                                            cluster.quoted_name(cluster.leader())),
                        "See \"replctl cluster explain\"."};
    if (!missing.contains(cluster.id())) co_await await_synchronous_standbys(ctx);
    response.operation = json(fmt::to_string(id));
    response.interrupted = in_milliseconds(outage);
    response.commits_blocked = !blocked;
    response.steps = steps.lines();
    response.text = blocked
                        ? fmt::format("{} is the primary; writes were interrupted for about {} ms",
                                      target, response.interrupted->count())
                        : fmt::format(
                              "{} is the primary, but has not acknowledged a commit yet; see "
                              "\"replctl cluster show\"",
                              target);
    switchover_reply reply = std::move(response);
    for (const node_id standby : missing)
        reply.notices.push_back(fmt::format("{} is not streaming from {} yet{}",
                                            cluster.quoted_name(standby), target,
                                            is_delayed_standby(ctx.peers.status(standby))
                                                ? "; it will once its replay delay has passed"
                                                : ""));
    co_return reply;
}

task<api::await_commits_response> report_commits(const node_services& ctx) {
    api::await_commits_response response;
    if (ctx.server == nullptr) co_return response;
    const auto waited = co_await await_commits(ctx, platform::boot_now() + look_limit);
    if (waited) response.waited = in_milliseconds(*waited);
    co_return response;
}

error no_such_standby(const cluster_service& cluster, const std::string& name) {
    std::vector<std::string> names;
    for (const member& m : cluster.state()->members)
        if (m.role == node_role::data && m.id != cluster.id()) names.push_back(m.name);
    return {errc::usage, fmt::format("node \"{}\" does not exist", name),
            fmt::format("The standbys of this cluster are: {}.", fmt::join(names, ", "))};
}

// For --if-needed: the target is the writable primary, or this very switchover is scheduled.
std::optional<api::switchover_response> switched_before(const cluster_service& cluster, node_id to,
                                                        const api::switchover_request& request) {
    const cluster_state& state = *cluster.state();
    if (!request.if_needed || state.switchover) return std::nullopt;
    if (to == cluster.id() && cluster.view().writable)
        return api::switchover_response{
            request.to, fmt::format("\"{}\" is already the primary; nothing to do", request.to),
            true};
    if (state.planned && state.planned->to == to && state.planned->at == request.at)
        return api::switchover_response{
            request.to, "this switchover is already scheduled; nothing to do", true};
    return std::nullopt;
}

std::optional<error> complete_request(const node_services& ctx, api::switchover_request& request) {
    if (request.to.empty() && ctx.server == nullptr)
        return error{errc::usage, "no switchover target was specified", "",
                     "On a witness, --to NAME is required."};
    if (request.to.empty()) request.to = ctx.host.config.node.name;
    if (!request.wait) {
        request.wait = api::wait_default;
        request.wait_follows_progress = true;
    }
    if (auto why = api::check_wait(request.wait)) return why;
    if (const auto& stop = request.stop_limit;
        stop && (stop->count() < 0 || *stop > stop_limit_max))
        return error{errc::usage, "--timeout must be between 1s and 10min"};
    return std::nullopt;
}

// A dry run changes nothing that could be aborted. A scheduled switchover that begins is in the
// cluster state, and is cancelled there.
std::shared_ptr<asked_switchover> track_request(asked_switchovers& all, node_id to,
                                                const api::switchover_request& request) {
    if (!request.dry_run && request.planned == 0) return all.add(to, request.by);
    auto untracked = std::make_shared<asked_switchover>();
    untracked->to = to;
    return untracked;
}

enum class switchover_purpose { requested, restart };

std::vector<finding> findings_for(switchover_purpose purpose,
                                  const api::switchover_request& request,
                                  const switchover_view& view) {
    std::vector<finding> all = check_switchover(view);
    // The old primary still runs with the values that the restart is about to change.
    if (purpose == switchover_purpose::restart)
        std::erase_if(all, [](const finding& f) {
            return f.check == cause_id::settings ||
                   (f.check == cause_id::configuration && f.is != finding::verdict::blocked);
        });
    if (purpose == switchover_purpose::requested && !request.automatic) return all;
    for (finding& f : all)
        if (f.check == cause_id::configuration && f.is == finding::verdict::blocked)
            f = {f.check, finding::verdict::warning, f.text, R"(See "replctl cluster diff".)"};
    return all;
}

// Not if the switchover would be refused anyway, for another reason.
bool should_await_archiver(switchover_purpose purpose, const api::switchover_request& request,
                           const switchover_view& view) {
    const auto own = view.facts.find(view.from);
    if (own == view.facts.end()) return false;
    std::vector<finding> all = findings_for(purpose, request, view);
    const bool is_blocked = std::erase_if(all, [&](const finding& f) {
                                return f.check == cause_id::archiver && !request.force &&
                                       f.is == finding::verdict::blocked;
                            }) > 0;
    if (refusal_by(all, request.force)) return false;
    return own->second.archive_failing ? is_blocked : !is_blocked && own->second.archive_ready > 1;
}

task<switchover_reply> run_switchover(const switchover_context& ctx, switchover_purpose purpose,
                                      api::switchover_request request,
                                      const request_context& call) {
    cluster_service& cluster = ctx.cluster;
    const member* target = cluster.state()->find(request.to);
    if (target == nullptr) co_return no_such_standby(cluster, request.to);
    const node_id to = target->id;
    if (auto done = switched_before(cluster, to, request)) co_return std::move(*done);
    if (purpose == switchover_purpose::requested &&
        ctx.operations.find(operation::kind::restart) != nullptr)
        co_return ctx.operations.check(operation::kind::restart).error();
    const wait_limit limit(request);
    auto asked = track_request(ctx.asked, to, request);
    const bool restarted = purpose == switchover_purpose::restart;
    auto view = co_await examine_switchover(ctx, *asked, limit.at(), call, restarted);
    const bool preview = request.dry_run || request.is_scheduled();
    if (view && !preview && should_await_archiver(purpose, request, *view)) {
        call.report("archiver", "waiting for the archiver; writes continue");
        co_await await_archiver(*ctx.server);
        view = co_await examine_switchover(ctx, *asked, limit.at(), call, restarted);
    }
    if (view && !preview && ctx.slots.should_wait_for(to) &&
        !refusal_by(findings_for(purpose, request, *view), request.force)) {
        co_await wait_for_slots(ctx, *asked, limit.at(), call);
        view = co_await examine_switchover(ctx, *asked, limit.at(), call, restarted);
    }
    if (view && !preview && view->facts.contains(to) && should_catch_up(view->facts.at(to)) &&
        !refusal_by(findings_for(purpose, request, *view), request.force)) {
        std::string obstacle = co_await wait_for_replay(ctx, *asked, limit, call);
        view = co_await examine_switchover(ctx, *asked, limit.at(), call, restarted);
        if (view) view->replay_obstacle = std::move(obstacle);
    }
    // From here on to the order nothing is awaited.
    if (!view) co_return view.error();
    api::switchover_response response{.to = request.to,
                                      .from = ctx.host.config.node.name,
                                      .checks = findings_for(purpose, request, *view),
                                      .dry_run = request.dry_run};
    ctx.slots.check_switchover(to, preview, response.checks);
    ctx.poolers.check(view->facts, !request.automatic, response.checks);
    response.refused = refusal_by(response.checks, request.force,
                                  fmt::format("cannot switch over to \"{}\"", request.to));
    if (response.refused) {
        response.text = response.refused->message;
        co_return switchover_reply(std::move(response), {}, api::exit_code_of(errc::refused));
    }
    asked->at = asked_switchover::stage::ordered;
    if (request.is_scheduled())
        co_return co_await schedule_switchover(ctx, to, std::move(request), std::move(response));
    if (request.dry_run) {
        response.text =
            fmt::format("would switch over from \"{}\" to \"{}\"", response.from, request.to);
        co_return response;
    }
    ctx.events.record(
        {severity::notice,
         "",
         fmt::format("{} requested a switchover to {}", request.by, cluster.quoted_name(to)),
         {}});
    ctx.events.history.begin_switchover();
    const auto has_poolers = [](const auto& of_node) { return of_node.second.pooler_count > 0; };
    ctx.poolers.expect_switchover(std::ranges::any_of(view->facts, has_poolers), request.force);
    switch_over order{to, request.stop_limit.value_or(std::chrono::seconds(0)), request.planned};
    order.force = request.force && purpose == switchover_purpose::requested && !request.automatic;
    order.cause = purpose == switchover_purpose::restart
                      ? fmt::format("rolling restart requested by {}", request.by)
                      : fmt::format("requested by {}", request.by);
    const auto begun = co_await cluster.request(order, commit_limit);
    asked.reset();
    cluster.changes.notify();
    if (!begun) co_return begun.error();
    const wait_limit end_limit(request);
    co_return co_await watch_switchover(ctx, to, std::move(response), end_limit, call);
}

}  // namespace

task<switchover_reply> switch_over_for_restart(const switchover_context& ctx,
                                               api::switchover_request request) {
    const request_context unattended;
    request.wait_follows_progress = true;
    co_return co_await run_switchover(ctx, switchover_purpose::restart, std::move(request),
                                      unattended);
}

void add_switchover_commands(command_table& table, const switchover_context& ctx) {
    table.add<api::switchover_request>(run_switchover, ctx, switchover_purpose::requested);
    table.before_forwarding<api::switchover_request>(complete_request, ctx);
    table.add<api::await_commits_request>(report_commits, ctx);
    table.add<api::server_facts_request>(collect_server_facts, std::ref(ctx.host), ctx.server);
}

}  // namespace repld
