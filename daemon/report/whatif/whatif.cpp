#include "report/whatif/whatif.hpp"

#include <spdlog/fmt/fmt.h>

#include <set>

#include "api/names.hpp"
#include "core/assert.hpp"
#include "core/placement.hpp"
#include "core/spans.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "node/unprotected.hpp"
#include "policy/verdicts.hpp"
#include "report/whatif/stop_verdict.hpp"
#include "report/whatif/wording.hpp"

namespace repld {

namespace {

// The command answers within a second, however many hosts are down.
constexpr duration whatif_limit = std::chrono::milliseconds(600);

node_set linked_members(const peer_service& peers) {
    node_set linked;
    for (const net::link_status& link : peers.links())
        if (link.up) linked.insert(link.peer);
    return linked;
}

// R58: the row predicts a failure, and an orderly stop of the same hosts ends differently.
void add_orderly_outage(const cluster_state& state, const node_status* primary,
                        const loss_scenario& scenario, api::whatif_row& row) {
    if (primary == nullptr || !scenario.lost.contains(state.leader) ||
        primary->unlogged_rows.empty() || row.verdict != loss_verdict::automatic)
        return;
    row.details.push_back(fmt::format(
        "An orderly restart or reboot of {} causes no switchover, which would empty the unlogged "
        "tables in database {}. Writes stop until it is back, or for {} (primary_wait).",
        quoted_name(&state, state.leader), fmt::join(primary->unlogged_rows, ", "),
        describe_duration(state.settings.primary_wait)));
}

std::map<std::string, node_set> members_by_location(const cluster_state& state) {
    std::map<std::string, node_set> locations;
    for (const member& m : state.members) locations[m.location].insert(m.id);
    return locations;
}

std::vector<loss_scenario> single_failures(const cluster_state& state) {
    std::vector<loss_scenario> all;
    all.reserve(2 * state.members.size());
    for (const member& m : state.members) all.push_back({api::whatif_scope::host, m.name, {m.id}});
    for (const auto& [name, ids] : members_by_location(state))
        all.push_back({api::whatif_scope::location, name, ids});
    return all;
}

result<loss_scenario> requested_failure(const cluster_state& state,
                                        const api::whatif_request& request) {
    node_set lost;
    std::set<std::string> names;
    for (const std::string& name : request.lose) {
        const member* m = member_called(state, name);
        if (m == nullptr) return no_such_member(state, name);
        lost.insert(m->id);
        names.insert(m->name);
    }
    const auto locations = members_by_location(state);
    for (const std::string& name : request.lose_locations) {
        const auto found = locations.find(name);
        if (found == locations.end()) {
            std::vector<std::string> known;
            known.reserve(locations.size());
            for (const auto& [location, ids] : locations) known.push_back(location);
            return error{
                errc::usage, fmt::format("there is no location \"{}\"", name),
                fmt::format("The locations of this cluster are: {}.", fmt::join(known, ", "))};
        }
        lost.insert(found->second.begin(), found->second.end());
        names.insert(name);
    }
    api::whatif_scope scope = api::whatif_scope::combination;
    if (names.size() == 1)
        scope =
            request.lose_locations.empty() ? api::whatif_scope::host : api::whatif_scope::location;
    return loss_scenario{scope, fmt::format("{}", fmt::join(names, ", ")), std::move(lost)};
}

struct fresh_facts {
    node_set reachable;
    std::vector<promotion_concern> concerns;
};

task<bool> refresh_member(peer_service& peers, node_id id, fresh_facts& facts) {
    const bool answered = co_await peers.refresh_status(id, whatif_limit);
    if (answered) facts.reachable.insert(id);
    co_return answered;
}

task<bool> collect_concerns(const concern_source& source, fresh_facts& facts) {
    const std::vector<promotion_concern> found = co_await source(whatif_limit);
    facts.concerns.insert(facts.concerns.end(), found.begin(), found.end());
    co_return true;
}

task<api::reply<api::whatif_response>> run_whatif(const whatif_context& ctx,
                                                  const api::whatif_request& request) {
    fresh_facts facts;
    std::vector<task<bool>> work;
    for (const node_id id : linked_members(ctx.peers))
        work.push_back(refresh_member(ctx.peers, id, facts));
    for (const concern_source& source : ctx.concern_sources)
        work.push_back(collect_concerns(source, facts));
    co_await all_of(std::move(work));
    if (ctx.cluster.state() == nullptr) co_return ctx.cluster.not_in_a_cluster();

    const forecast_input input = collect_input(ctx.cluster, ctx.peers, facts.reachable);
    const cluster_state& state = input.current.value;
    std::vector<loss_scenario> scenarios;
    if (request.lose.empty() && request.lose_locations.empty()) {
        scenarios = single_failures(state);
    } else {
        auto requested = requested_failure(state, request);
        if (!requested) co_return requested.error();
        scenarios.push_back(std::move(*requested));
    }
    api::whatif_response response = describe_cluster(input);
    response.source = ctx.cluster.own_member().name;
    const node_status own = ctx.peers.own_status();
    const node_status* primary =
        facts.reachable.contains(state.leader) ? ctx.peers.status(state.leader) : &own;
    for (const loss_scenario& scenario : scenarios) {
        const forecast predicted =
            predict_loss(input, ctx.peers.status(state.leader), scenario.lost);
        api::whatif_row row = describe_forecast(input, scenario, predicted);
        add_side_effects(input, scenario, predicted, facts.concerns, row);
        add_orderly_outage(state, primary, scenario, row);
        response.rows.push_back(std::move(row));
    }
    api::reply<api::whatif_response> reply = std::move(response);
    if (primary != nullptr && primary->commits)
        for (const api::obstacle& each : *primary->commits)
            reply.notices.push_back(fmt::format("even now, on primary {}: {}",
                                                quoted_name(&state, primary->id), each.text));
    // An election sees neither damage nor a full disk.
    for (const auto& [id, ready] : input.nodes) {
        const auto defect = defect_of(id == own.id ? own : *ctx.peers.status(id));
        if (defect && !ready.is_primary && defect->cause != api::obstacle_cause::guard)
            reply.notices.push_back(fmt::format("{} may be elected, and then fail its clients: {}",
                                                quoted_name(&state, id), defect->text));
    }
    for (const auto& [id, text] : unprotected_members(state, ctx.peers))
        reply.notices.push_back(fmt::format("{} is {}", quoted_name(&state, id), text));
    if (const auto gap = similar_locations(state)) reply.notices.push_back(gap->text);
    co_return reply;
}

}  // namespace

forecast_input collect_input(const cluster_service& cluster, const peer_service& peers,
                             const node_set& reachable) {
    const std::optional<accepted_value>& accepted = cluster.durable().accepted;
    REPLD_ASSERT(accepted.has_value());
    forecast_input input{*accepted};
    const node_status own = peers.own_status();
    for (const member& m : input.current.value.members) {
        const node_status* status = m.id == own.id ? &own : peers.status(m.id);
        if (status == nullptr || (m.id != own.id && !reachable.contains(m.id))) continue;
        readiness ready = status->ready;
        if (const auto defect = defect_of(*status);
            defect && defect->cause != api::obstacle_cause::disk_full && ready.ineligible.empty())
            ready.ineligible = defect->text;
        // R14: a standby has to write postgresql.auto.conf before its position counts.
        for (const diagnostic& t : status->troubles) {
            if (t.check != cause_id::disk || status->leads) continue;
            ready.unsure = true;
            std::string& reason = ready.abstains ? ready.ineligible : ready.cannot_vote;
            if (reason.empty()) reason = t.text;
        }
        if (ready.is_primary) input.unsafe_commits = unsafe_commits_of(status);
        input.nodes.emplace(m.id, std::move(ready));
    }
    return input;
}

readiness own_readiness(const cluster_service& cluster, const peer_service& peers) {
    readiness ready = cluster.core().report_readiness();
    if (cluster.state() == nullptr) return ready;
    const node_set linked = linked_members(peers);
    for (const member& m : cluster.state()->members)
        if (m.id != cluster.id() && !linked.contains(m.id)) ready.unlinked.insert(m.id);
    return ready;
}

std::string unsafe_commits_of(const node_status* status) {
    if (status == nullptr) return {};
    for (const diagnostic& problem : status->troubles)
        if (problem.check == cause_id::durability) return problem.text;
    if (status->weak_commits.empty()) return {};
    return fmt::format("synchronous_commit is below \"on\" for {}", status->weak_commits);
}

std::vector<api::whatif_row> whatif_rows(const cluster_service& cluster,
                                         const peer_service& peers) {
    if (cluster.state() == nullptr) return {};
    const forecast_input input = collect_input(cluster, peers, linked_members(peers));
    const node_status* const primary = peers.status(input.current.value.leader);
    std::vector<api::whatif_row> rows;
    for (const loss_scenario& scenario : single_failures(input.current.value))
        rows.push_back(
            describe_forecast(input, scenario, predict_loss(input, primary, scenario.lost)));
    return rows;
}

std::map<node_id, std::string> whatif_verdicts(const cluster_service& cluster,
                                               const peer_service& peers) {
    const forecast_input input = collect_input(cluster, peers, linked_members(peers));
    const node_status* const primary = peers.status(input.current.value.leader);
    std::map<node_id, std::string> verdicts;
    for (const member& m : input.current.value.members)
        verdicts[m.id] =
            api::encode(predict_loss(input, primary, {m.id}).verdict).get<std::string>();
    return verdicts;
}

void add_whatif_command(command_table& table, const whatif_context& ctx) {
    table.add<api::whatif_request>(run_whatif, ctx);
}

}  // namespace repld
