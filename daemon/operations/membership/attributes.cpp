#include "operations/membership/attributes.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>

#include "api/member_attributes.hpp"
#include "api/names.hpp"
#include "api/switchover.hpp"
#include "config/accepted.hpp"
#include "core/admission.hpp"
#include "core/placement.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "operations/reservation.hpp"
#include "platform/boottime.hpp"
#include "policy/successors.hpp"
#include "policy/verdicts.hpp"
#include "report/whatif/stop_survey.hpp"

namespace repld {

namespace {

using member_reply = api::reply<api::member_response>;

// For the other standbys to flush what only this one had confirmed, or for a reconnect.
constexpr duration attribute_effect_limit = std::chrono::seconds(25);
constexpr int member_priority_max = 10'000;

result<void> read_attribute(change_member& change, const std::string& key,
                            const std::string& value) {
    const auto invalid = [&](std::string_view expected) {
        return error{errc::usage, fmt::format("invalid value for \"{}\": \"{}\"", key, value),
                     fmt::format("Expected {}.", expected)};
    };
    if (key == "name") {
        if (value.empty() || !config::accept_name(value))
            return invalid("1 to 63 lower-case letters, digits, \"_\" and \"-\"");
        change.name = value;
    } else if (key == "location") {
        if (value.empty() || !config::accept_location(value))
            return invalid("1 to 63 ASCII letters, digits, spaces and \"_-.,:/()\"");
        change.location = value;
    } else if (key == "priority") {
        int priority = -1;
        const char* const end = value.data() + value.size();
        if (std::from_chars(value.data(), end, priority).ptr != end || priority < 0 ||
            priority > member_priority_max)
            return invalid(fmt::format("an integer between 0 and {}", member_priority_max));
        change.priority = priority;
    } else if (key == "synchronous" || key == "reads") {
        const auto on = parse_bool(value);
        if (!on) return invalid("on or off");
        (key == "reads" ? change.no_reads : change.no_sync) = !*on;
    } else {
        return error{errc::usage, fmt::format("unknown node attribute \"{}\"", key), "",
                     "The attributes are priority, location, name, synchronous and reads."};
    }
    return {};
}

result<change_member> read_assignments(const std::vector<std::string>& assignments) {
    change_member change;
    for (const std::string& one : assignments) {
        const auto equals = one.find('=');
        if (equals == std::string::npos)
            return error{errc::usage, fmt::format("expected KEY=VALUE, found \"{}\"", one), "",
                         "For example: replctl node set n2 priority=0"};
        const auto read = read_attribute(change, one.substr(0, equals), one.substr(equals + 1));
        if (!read) return read.error();
    }
    return change;
}

std::size_t count_standbys(const cluster_state& state, bool (*counts)(const member&)) {
    return static_cast<std::size_t>(std::ranges::count_if(
        state.members, [&](const member& m) { return m.id != state.leader && counts(m); }));
}

bool has_successor(const cluster_state& state) {
    if (state.settings.synchronous == 0)
        return count_standbys(state, [](const member& m) { return m.electable(); }) > 0;
    return count_standbys(
               state, [](const member& m) { return m.electable() && m.may_be_synchronous(); }) > 0;
}

// What the cluster can no longer do after the change.
std::vector<std::string> lost_protection(const cluster_state& before, const cluster_state& after) {
    std::vector<std::string> notices;
    if (has_successor(before) && !has_successor(after))
        notices.emplace_back("no standby is left that can be promoted automatically");
    const auto synchronous = [](const member& m) { return m.may_be_synchronous(); };
    const std::size_t left = count_standbys(after, synchronous);
    if (left < after.settings.synchronous && left < count_standbys(before, synchronous))
        notices.push_back(
            fmt::format("\"synchronous\" is {}, but {} can be synchronous; commits {}",
                        after.settings.synchronous,
                        left == 0 ? "no standby" : fmt::format("only {} of the standbys", left),
                        after.settings.strict ? "block"
                        : left == 0           ? "continue without one"
                                              : "continue with fewer"));
    if (const auto gap = similar_locations(after)) notices.push_back(gap->text);
    for (const placement_gap& gap : topology_gaps(after)) notices.push_back(gap.text);
    return notices;
}

// The reply for `change`, without its text. Changes nothing.
member_reply rehearse_change(const cluster_state& state, const change_member& change,
                             bool dry_run) {
    const auto next = with_change(state, change);
    if (!next) return next.error();
    const member& m = *next->find(change.id);
    const api::member_response response{m.name,      m.location, m.priority,     !m.no_sync,
                                        !m.no_reads, m.drained,  *next != state, dry_run};
    return {response, lost_protection(state, *next)};
}

// The same, but a standby that is down or not streaming cannot stand in for the changed node.
member_reply rehearse_live(const node_services& ctx, const cluster_state& state,
                           const change_member& change, bool dry_run) {
    member_reply reply = rehearse_change(state, change, dry_run);
    if (!reply) return reply;
    cluster_state live = state;
    node_set absent;
    for (member& m : live.members) {
        if (m.id == ctx.cluster.id() || m.role != node_role::data || m.drained) continue;
        const node_status* status = ctx.peers.status(m.id);
        if (status != nullptr && status->streaming && ctx.peers.is_linked(m.id)) continue;
        m.drained = true;
        absent.insert(m.id);
    }
    if (absent.empty()) return reply;
    auto next = with_change(live, change);
    if (!next) {
        error why = std::move(next).error();
        why.detail += fmt::format(" Not streaming now: {}.", quoted_names(state, absent));
        return why;
    }
    if (reply.notices.empty() && has_successor(live) && !has_successor(*next))
        reply.notices.push_back(
            fmt::format("automatic failover is impossible until a standby is streaming again: {}",
                        quoted_names(state, absent)));
    return reply;
}

// Returns when no commit waits for a node that may no longer be a synchronous standby.
task<result<void>> commit_change(cluster_service& cluster, change_member change) {
    const node_id id = change.id;
    const auto committed = co_await cluster.request(std::move(change), commit_limit);
    if (!committed) co_return committed;
    const auto has_left_set = [&cluster, id] {
        const cluster_state& state = *cluster.state();
        const member* m = state.find(id);
        return m == nullptr || m->may_be_synchronous() || id == state.leader || !state.sync ||
               !state.sync->members.contains(id);
    };
    const boot_time deadline = platform::boot_now() + attribute_effect_limit;
    const bool left = co_await cluster.changes.until(has_left_set, deadline);
    if (left) co_return result<void>();
    co_return error{
        errc::timed_out, fmt::format("{} is still a synchronous standby", cluster.quoted_name(id)),
        "The change is recorded, and takes effect when the other standbys have caught up.",
        "Keep its PostgreSQL server running, and repeat the command to wait longer."};
}

// The node has to switch to its new application_name, or its confirmations stop counting.
std::optional<error> check_rename(const node_services& ctx, const member& target,
                                  const std::string& name, bool force) {
    const std::string cannot = fmt::format("cannot rename \"{}\"", target.name);
    if (const member* other = member_called(*ctx.cluster.state(), name);
        other != nullptr && other->id != target.id)
        return error{errc::refused, cannot,
                     fmt::format(R"({} is the ID of node "{}", and commands accept names and IDs.)",
                                 name, other->name),
                     "Choose another name."};
    const bool self = target.id == ctx.cluster.id();
    if (!self && !ctx.peers.is_linked(target.id))
        return error{errc::refused, cannot, "It is unreachable.", "Start repld on it first."};
    const node_status* status = ctx.peers.status(target.id);
    if (status == nullptr || status->certificate.empty() || force) return std::nullopt;
    return error{errc::refused, cannot,
                 "It uses a certificate, which the other members accept only if it is issued for "
                 "the node's name or for the host of its peer.advertise.",
                 "Make sure that it covers the new name or that host, then use --force."};
}

task<member_reply> set_attributes(const node_services& ctx, const api::node_set_request& request) {
    const cluster_state& state = *ctx.cluster.state();
    const member* target = member_called(state, request.node);
    if (target == nullptr) co_return no_such_member(state, request.node);
    auto change = read_assignments(request.assignments);
    if (!change) co_return change.error();
    change->id = target->id;
    change->force = request.force;
    member_reply reply = rehearse_live(ctx, state, *change, request.dry_run);
    if (!reply) co_return reply;
    if (reply->node != target->name)
        if (auto why = check_rename(ctx, *target, reply->node, request.force))
            co_return std::move(*why);
    if (reply->node != target->name || reply->location != target->location ||
        reply->priority != target->priority)
        reply.notices.push_back(
            fmt::format("if repld.yaml on \"{}\" has the old value, update it too", reply->node));
    const std::string values = fmt::format("{}", fmt::join(request.assignments, " "));
    if (!reply->changed)
        reply->text = fmt::format("node \"{}\" already has {}", target->name, values);
    else if (request.dry_run)
        reply->text = fmt::format("would set {} for node \"{}\"", values, target->name);
    else
        reply->text = fmt::format("set {} for node \"{}\"", values, target->name);
    if (request.dry_run) co_return reply;
    const auto done = co_await commit_change(ctx.cluster, std::move(*change));
    if (!done) co_return done.error();
    co_await await_synchronous_standbys(ctx);
    co_return reply;
}

struct drain_context : node_services {
    const host_reservation& reservation;
};

// The answer of `node ok-to-stop`.
task<result<void>> check_drain(const drain_context& ctx, const api::drain_request& request,
                               node_id id) {
    if (request.force || request.approved) co_return result<void>();
    stop_facts facts = co_await survey_stop_facts(ctx.cluster, ctx.peers);
    facts.reservations[ctx.cluster.id()] = ctx.reservation.describe();
    const stop_verdict verdict = judge_stop(facts, id, stop_kind::drain);
    if (verdict.obstacles.empty()) co_return result<void>();
    const std::string hint = verdict.hint();
    co_return error{
        errc::refused,
        fmt::format("cannot drain {}: {}", ctx.cluster.quoted_name(id), verdict.reason()), "",
        fmt::format("{}{}To drain it anyway, use --force.", hint, hint.empty() ? "" : " ")};
}

// The switchover comes first: if it fails, nothing has changed.
task<member_reply> drain_primary(const drain_context& ctx, const api::drain_request& request,
                                 const request_context& call, change_member change) {
    const std::string cannot = fmt::format("cannot drain {}", ctx.cluster.quoted_name(change.id));
    error refusal{errc::refused, cannot, "It is the primary, and no standby can take over.",
                  "See \"replctl cluster show\"."};
    co_await await_synchronous_standbys(ctx);
    const auto allowed = co_await check_drain(ctx, request, change.id);
    if (!allowed) co_return allowed.error();
    co_await ctx.peers.refresh_statuses();
    const cluster_snapshot now = snapshot_of(ctx.cluster, ctx.peers);
    auto able = successors(now, handover::planned);
    // A forced switchover accepts more, such as a delayed standby. Its own checks decide.
    if (able.empty() && request.force)
        for (const auto& [id, status] : now.reachable)
            if (status->streaming && agreed_obstacles(now.state, id).empty()) able.push_back(id);
    for (const node_id successor : able) {
        cluster_state after = *ctx.cluster.state();
        after.leader = successor;
        member_reply reply = rehearse_live(ctx, after, change, request.dry_run);
        if (!reply) co_return reply;
        if (after.find(successor) == nullptr) continue;
        api::switchover_request order;
        order.to = after.find(successor)->name;
        order.force = request.force;
        order.dry_run = request.dry_run;
        order.by = call.by;
        const duration limit = api::switchover_request::command.limit;
        const auto switched = co_await ctx.peers.call_leader(order, limit, call.progress);
        if (!switched) co_return switched.error();
        if (const auto& refused = switched->refused) {
            if (successor == able.front())
                refusal = {errc::refused, fmt::format("{}: {}", cannot, refused->message),
                           refused->detail, refused->hint};
            continue;
        }
        if (request.dry_run) {
            reply->text = fmt::format("would switch over to \"{}\" and drain node \"{}\"", order.to,
                                      reply->node);
            co_return reply;
        }
        call.report("drain", fmt::format("\"{}\" is now the primary", order.to));
        // The other standbys are only now following the new primary.
        api::drain_request approved = request;
        approved.approved = true;
        co_return co_await ctx.peers.call_leader(approved, limit, call.progress);
    }
    co_return refusal;
}

task<member_reply> drain_node(const drain_context& ctx, const api::drain_request& request,
                              const request_context& call) {
    const cluster_state& state = *ctx.cluster.state();
    const member* target = member_called(state, request.node);
    if (target == nullptr) co_return no_such_member(state, request.node);
    const change_member change{.id = target->id, .drained = true, .force = request.force};
    if (target->id == ctx.cluster.id())
        co_return co_await drain_primary(ctx, request, call, change);
    member_reply reply = rehearse_live(ctx, state, change, request.dry_run);
    if (!reply) co_return reply;
    if (reply->changed) {
        if (!request.approved) co_await await_synchronous_standbys(ctx);
        const auto allowed = co_await check_drain(ctx, request, change.id);
        if (!allowed) co_return allowed.error();
    }
    if (request.dry_run) {
        reply->text = reply->changed ? fmt::format("would drain node \"{}\"", reply->node)
                                     : fmt::format("node \"{}\" is already drained", reply->node);
        co_return reply;
    }
    const auto done = co_await commit_change(ctx.cluster, change);
    if (!done) co_return done.error();
    reply->text = fmt::format(
        "node \"{0}\" is drained; its PostgreSQL server can be stopped. Keep repld running there, "
        "and run \"replctl node undrain {0}\" afterwards",
        reply->node);
    co_return reply;
}

task<member_reply> undrain_node(const node_services& ctx, const api::undrain_request& request,
                                const request_context& call) {
    const cluster_state& state = *ctx.cluster.state();
    const member* target = member_called(state, request.node);
    if (target == nullptr) co_return no_such_member(state, request.node);
    const change_member change{.id = target->id, .drained = false};
    member_reply reply = rehearse_change(state, change, request.dry_run);
    if (!reply) co_return reply;
    if (!reply->changed)
        reply->text = fmt::format("node \"{}\" is not drained", reply->node);
    else if (request.dry_run)
        reply->text = fmt::format("would return node \"{}\" to service", reply->node);
    else
        reply->text = fmt::format(
            "node \"{}\" is back in service; repld starts its PostgreSQL server if it is stopped",
            reply->node);
    if (request.dry_run) co_return reply;
    const auto done = co_await commit_change(ctx.cluster, change);
    if (!done) co_return done.error();
    co_await await_synchronous(ctx, change.id, call.progress);
    co_return reply;
}

}  // namespace

void add_attribute_commands(command_table& table, const node_services& services,
                            const host_reservation& reservation) {
    table.add<api::node_set_request>(set_attributes, services);
    table.add<api::drain_request>(drain_node, drain_context{services, reservation});
    table.add<api::undrain_request>(undrain_node, services);
}

std::vector<diagnostic> find_disagreements(const config::node_section& file, const member& known) {
    std::vector<diagnostic> found;
    const auto compare = [&](const char* key, const auto& stated, const auto& agreed) {
        if (stated == agreed) return;
        found.push_back(
            {fmt::format("node.{} is \"{}\" in repld.yaml, but the cluster uses \"{}\"", key,
                         stated, agreed),
             fmt::format("Apply the file's value with \"replctl node set {} {}='{}'\", or correct "
                         "the file.",
                         known.name, key, stated),
             cause_id::attributes});
        found.back().severity = severity_level::warning;  // the cluster itself is healthy
    };
    compare("name", file.name, known.name);
    if (file.states_location) compare("location", file.location, known.location);
    if (file.states_priority && known.role == node_role::data)
        compare("priority", file.priority, known.priority);
    return found;
}

}  // namespace repld
