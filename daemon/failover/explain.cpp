#include "failover/explain.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/names.hpp"
#include "api/status.hpp"
#include "checks/server_disks.hpp"
#include "core/units.hpp"
#include "failover/remedies.hpp"
#include "membership/peers.hpp"
#include "protocol/state_codec.hpp"
#include "services/reporting.hpp"

namespace repld {

namespace {

using sentence_list = std::vector<std::string>;

// Below the limit of the node that asks.
constexpr duration disks_limit = std::chrono::milliseconds(300);
constexpr std::size_t decisions_max = 8;

std::string span(duration d) {
    if (d < std::chrono::seconds(1)) return "less than a second";
    return format_duration(std::chrono::floor<std::chrono::seconds>(d));
}

std::string with_evidence(const note& n) {
    if (n.evidence.empty()) return n.text;
    std::vector<std::string> pairs;
    for (const auto& [key, value] : n.evidence) pairs.push_back(fmt::format("{}: {}", key, value));
    return fmt::format("{} ({})", n.text, fmt::join(pairs, "; "));
}

std::string explain_server(const cluster_service& cluster, const server_service& server) {
    const postgres::observation& seen = server.last();
    std::string text = "Its PostgreSQL ";
    if (server.busy())
        text += "is " + server.doing();
    else if (seen.core.state == server_state::primary)
        text += fmt::format("is a primary on timeline {}", seen.timeline);
    else if (seen.core.state == server_state::standby && seen.core.streaming)
        text += "streams from " + cluster.quoted_name(seen.core.upstream);
    else if (seen.core.state == server_state::standby)
        text += "is a standby that does not stream";
    else
        text += "does not run, or does not answer";
    if (seen.core.position)
        text += "; its WAL ends at " + to_string(*seen.core.position);
    else if (!seen.core.position_unknown.empty())
        text += "; where its WAL ends is not known: " + seen.core.position_unknown;
    if (!seen.core.reason.empty()) text += "; " + seen.core.reason;
    return text + ".";
}

sentence_list explain_role(const cluster_service& cluster, const event_history& history) {
    const node_view view = cluster.view();
    if (!cluster.leads() && view.leader != 0)
        return {fmt::format("It follows {}; it has promised ballot {}.",
                            cluster.quoted_name(view.leader), to_string(view.promised))};
    if (!cluster.leads())
        return {fmt::format("It knows of no leader ({}); it has promised ballot {}.", view.state,
                            view.promised.none() ? "nobody" : to_string(view.promised))};
    sentence_list lines{fmt::format(
        "It holds the lease of ballot {} since {}; {} of {} voters answer its heartbeats, and {} "
        "of the lease are left.",
        to_string(view.promised), span(view.leading_for), view.reached, view.voters,
        format_duration(std::chrono::floor<std::chrono::milliseconds>(view.lease_left)))};
    if (!view.writable) lines.push_back(fmt::format("It is not writable yet: {}.", view.state));
    for (const char* name : {"cluster_created", "took_over", "elected", "promoted"})
        if (const auto it = history.reign().find(name); it != history.reign().end())
            lines.push_back(fmt::format("{} ago: {}.", span(platform::boot_now() - it->second.at),
                                        with_evidence(it->second.what)));
    return lines;
}

task<sentence_list> explain_disks(const explain_context& ctx) {
    if (ctx.server == nullptr) co_return sentence_list();
    const auto disks = co_await ask_for_server_disks(
        ctx.disk_space, ctx.host.config.postgres->data_directory, disks_limit);
    co_return explain_full_disks(disks, ctx.cluster.leads());
}

api::node_explanation explain_own_node(const explain_context& ctx, const sentence_list& disks) {
    const cluster_service& cluster = ctx.cluster;
    const node_view view = cluster.view();
    const cluster_state& state = *cluster.state();
    sentence_list lines = explain_role(cluster, ctx.events.history);
    if (ctx.server != nullptr) {
        lines.push_back(explain_server(cluster, *ctx.server));
        lines.insert(lines.end(), disks.begin(), disks.end());
        if (const node_id chosen = wished_upstream(state, cluster.id());
            chosen != 0 && !cluster.leads())
            lines.push_back(fmt::format(
                "It is to stream from {} while that serves{}.", cluster.quoted_name(chosen),
                view.upstream_reason.empty() ? "" : "; " + view.upstream_reason));
        if (!cluster.leads() && !view.why_not_candidate.empty())
            lines.push_back(
                fmt::format("It would not stand for election now: {}.", view.why_not_candidate));
    }
    if (view.failovers_lately > 0)
        lines.push_back(fmt::format("It has seen {} failover(s) within {}.", view.failovers_lately,
                                    format_duration(state.settings.failover_limit.window)));
    std::vector<api::decision> decisions;
    const auto& history = ctx.events.history.decisions();
    for (auto it = history.rbegin(); it != history.rend() && decisions.size() < decisions_max; ++it)
        decisions.push_back(
            {seconds(platform::boot_now() - it->at), it->what.name, with_evidence(it->what)});
    return {.name = ctx.host.config.node.name,
            .id = cluster.id(),
            .sentences = std::move(lines),
            .decisions = std::move(decisions),
            .reachable = true,
            .leads = cluster.leads(),
            .writable = view.writable,
            .term = view.promised.term,
            .why_not_candidate = view.why_not_candidate};
}

api::node_explanation explain_silent_node(const peer_service& peers, const member& m) {
    std::string why = "It does not answer this node.";
    for (const auto& link : peers.links())
        if (link.peer == m.id && !link.last_failure.empty())
            why = fmt::format("It cannot be reached: {}.", link.last_failure);
    return {m.name, m.id, {why}};
}

// `state`: the newest value, which this node may have missed. `nodes`: all that answered, this one
// included.
sentence_list explain_quorum(const explain_context& ctx, const cluster_state& state,
                             const std::map<node_id, api::node_explanation>& nodes) {
    sentence_list lines;
    node_id leader = 0;
    for (const auto& [id, one] : nodes)
        if (one.leads) leader = id;
    if (leader != 0) {
        lines.push_back(fmt::format(
            "{} leads{}", ctx.cluster.quoted_name(leader),
            nodes.at(leader).writable ? " and is writable." : ", and is not writable yet."));
    } else {
        lines.emplace_back("No node that answers leads: there is no primary.");
        for (const auto& [id, one] : nodes)
            if (!one.why_not_candidate.empty())
                lines.push_back(fmt::format("{} does not stand: {}.", ctx.cluster.quoted_name(id),
                                            one.why_not_candidate));
    }
    std::size_t reached = 0;
    for (const node_id id : state.voters) reached += nodes.count(id);
    const std::size_t needed = state.voters.size() / 2 + 1;
    std::vector<std::string> silent;
    for (const member& m : state.members)
        if (!nodes.contains(m.id)) silent.push_back(ctx.cluster.quoted_name(m.id));
    lines.push_back(fmt::format(
        "{} of {} voters answer this node; {} are needed{}{}.", reached, state.voters.size(),
        needed, silent.empty() ? "" : "; no answer from ", fmt::join(silent, ", ")));
    for (const member& m : state.members)
        if (leader == 0 && !state.is_voter(m.id))
            lines.push_back(fmt::format("{} has no vote.", quoted_name(&state, m.id)));
    if (const auto moved = ctx.addresses.unrecorded_address())
        lines.push_back(fmt::format("{}. {}", moved->text, moved->hint));
    if (leader == 0 && reached < needed)
        lines.push_back(
            fmt::format("What is missing for an election: {} more voter(s).", needed - reached));
    return lines;
}

void explain_modes(const cluster_state& state, sentence_list& lines) {
    if (state.next_voters) lines.emplace_back("A change of the voters is under way.");
    if (state.paused)
        lines.push_back(
            fmt::format("It is paused{}: nobody is elected before \"replctl cluster resume\".",
                        api::describe_pause(*state.paused, {}).text));
    if (state.settings.failover == failover_mode::manual)
        lines.emplace_back("failover is manual: a person promotes.");
    if (const auto operation = api::describe_switchover(state); state.switchover)
        lines.push_back(fmt::format("A switchover from \"{}\" to \"{}\" is under way ({}).",
                                    operation->from, operation->to, operation->phase));
    else if (state.planned)
        lines.push_back(fmt::format(
            "A switchover to \"{}\" is planned by {}; \"replctl cluster status\" says for when.",
            operation->to, state.planned->by));
    if (!state.sync) return;
    if (state.sync->slack() == 0)
        lines.push_back(
            fmt::format("Synchronous, but only {} is certain to have every acknowledged commit.",
                        quoted_name(&state, state.leader)));
    else
        lines.push_back(fmt::format(
            "Synchronous: every acknowledged commit is on {} standby(s) beside the primary, of {}; "
            "{} of these must agree to a new primary.",
            state.sync->slack(), quoted_names(state, state.sync->members), state.sync->quorum));
}

task<api::explain_response> explain_cluster(const explain_context& ctx) {
    const sentence_list disks = co_await explain_disks(ctx);
    survey found = co_await survey_members(ctx.cluster, ctx.peers);
    found.explanations[ctx.cluster.id()] = explain_own_node(ctx, disks);
    const remedy advised = recommend(ctx.cluster.id(), found.reports);
    api::explain_response response{ctx.cluster.state()->cluster, ctx.host.config.node.name};
    response.sentences = explain_quorum(ctx, advised.newest->value, found.explanations);
    explain_modes(advised.newest->value, response.sentences);
    for (std::string& line : describe(advised, found.reports))
        response.sentences.push_back(std::move(line));
    response.recommended = recommendation_of(advised, found.reports);
    for (const member& m : ctx.cluster.state()->members) {
        const auto it = found.explanations.find(m.id);
        response.nodes.push_back(
            it != found.explanations.end() ? it->second : explain_silent_node(ctx.peers, m));
    }
    co_return response;
}

task<api::node_explanation> explain_for_peer(const explain_context& ctx) {
    const sentence_list disks = co_await explain_disks(ctx);
    api::node_explanation own = explain_own_node(ctx, disks);
    own.report = protocol::encode(ctx.cluster.core().report());
    co_return own;
}

}  // namespace

void add_explain_commands(command_table& table, const explain_context& ctx) {
    table.add<api::explain_request>(explain_cluster, ctx);
    table.add<api::node_explanation_request>(explain_for_peer, ctx);
}

}  // namespace repld
