#include "report/explain/explain.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/names.hpp"
#include "api/status.hpp"
#include "core/quorum.hpp"
#include "core/spans.hpp"
#include "core/sync_set.hpp"
#include "features/peers/peers.hpp"
#include "features/security/proofs.hpp"
#include "node/reporting.hpp"
#include "policy/advice.hpp"
#include "policy/verdicts.hpp"
#include "postgres/clone/repair.hpp"
#include "postgres/rewind/rewind.hpp"
#include "protocol/state_codec.hpp"
#include "report/explain/remedies.hpp"
#include "report/explain/summary.hpp"
#include "report/whatif/wording.hpp"
#include "server/inspect/server_disks.hpp"

namespace repld {

namespace {

using sentence_list = std::vector<std::string>;

// Below the limit of the node that asks.
constexpr duration disks_limit = std::chrono::milliseconds(300);
constexpr std::size_t decisions_max = 8;

// The sentences of an explanation, and those of them that are shown only with --verbose.
struct explanation_text {
    sentence_list all{};
    sentence_list routine{};

    void add(std::string sentence, bool is_routine = false) {
        if (is_routine) routine.push_back(sentence);
        all.push_back(std::move(sentence));
    }
};

// A hint that is written for other reports may refer to this one. Removes that sentence or clause.
std::string without_referral(std::string text) {
    constexpr std::string_view referral = "\"replctl cluster explain\"";
    for (std::size_t at = 0; (at = text.find(referral)) != std::string::npos;) {
        std::size_t begin = 0;
        for (const char* boundary : {". ", "; "})
            if (const std::size_t found = text.rfind(boundary, at); found != std::string::npos)
                begin = std::max(begin, found);
        const std::size_t end = std::min(text.find('.', at), text.size());
        text.erase(begin, begin == 0 ? end + 2 : end - begin);
    }
    return text;
}

std::string span(duration d) {
    if (d < std::chrono::seconds(1)) return "less than a second";
    return describe_duration(std::chrono::floor<std::chrono::seconds>(d));
}

std::string evidence_text(const note& n) {
    std::vector<std::string> pairs;
    pairs.reserve(n.evidence.size());
    for (const auto& [key, value] : n.evidence) pairs.push_back(fmt::format("{}: {}", key, value));
    return fmt::format("{}", fmt::join(pairs, "; "));
}

std::string explain_server_state(const cluster_service& cluster, const server_service& server) {
    const postgres::observation& seen = server.last();
    if (!seen.replaying.empty())
        return fmt::format("PostgreSQL is recovering, at WAL segment {}.", seen.replaying);
    if (!server.doing().empty()) return fmt::format("PostgreSQL is {}.", server.doing());
    if (seen.core.state == server_state::primary)
        return fmt::format("PostgreSQL is running as a primary on timeline {}.", seen.timeline);
    if (seen.core.state != server_state::standby)
        return seen.core.reason.empty() ? "PostgreSQL is not running or not responding." : "";
    if (!seen.core.streaming) return "PostgreSQL is running as a standby but is not streaming.";
    return fmt::format("PostgreSQL is streaming from {}.", cluster.quoted_name(seen.core.upstream));
}

void explain_server(const cluster_service& cluster, const server_service& server,
                    explanation_text& lines) {
    const server_observation& seen = server.last().core;
    // Without a primary no standby streams.
    const bool serves = seen.state == server_state::standby
                            ? seen.streaming || cluster.leader() == 0
                            : seen.state == server_state::primary && cluster.leads();
    if (std::string state = explain_server_state(cluster, server); !state.empty())
        lines.add(std::move(state),
                  serves && server.doing().empty() && server.last().replaying.empty());
    if (!seen.reason.empty()) lines.add(fmt::format("Problem: {}.", seen.reason));
    if (server.last().replay_paused && seen.reason.empty())
        lines.add(fmt::format(R"(WAL replay is paused. Run "replctl standby replay resume" on {}.)",
                              cluster.quoted_name(cluster.id())));
    if (seen.position)
        lines.add(fmt::format("WAL ends at {}.", to_string(*seen.position)), true);
    else if (!seen.position_unknown.empty() && seen.position_unknown != seen.reason)
        lines.add(fmt::format("The WAL position is unknown: {}.", seen.position_unknown));
}

std::string list_obstacles(const api::obstacles& all) {
    std::string text;
    for (const api::obstacle& each : all) text += (text.empty() ? "" : "; ") + each.text;
    return text;
}

// explain_modes() names these once for all nodes.
bool is_cluster_mode(const api::obstacle& each) {
    return each.cause == api::obstacle_cause::paused || each.cause == api::obstacle_cause::manual;
}

void explain_role(const cluster_service& cluster, const event_history& history,
                  const node_status& own, explanation_text& lines) {
    const node_view view = cluster.view();
    if (!cluster.leads() && view.leader != 0)
        return lines.add(fmt::format("Follows {}.", cluster.quoted_name(view.leader)), true);
    // That finding has the error already.
    if (!cluster.leads() &&
        std::ranges::count(own.troubles, reported_cause(cause_id::start), &diagnostic::check) > 0)
        return lines.add("Follows no node.", true);
    if (!cluster.leads()) return lines.add(fmt::format("Follows no node: {}.", view.state));
    lines.add(fmt::format("Has held the lease for {}; {} of {} voters respond, and the lease is "
                          "valid for another {}.",
                          span(view.leading_for), view.reached, view.voters,
                          describe_duration(view.lease_left)),
              true);
    // The first of these says why it is the primary, unless the summary of a failover does.
    const std::optional<election_record>& won = cluster.core().last_election();
    bool explained = won && is_failover(*won, cluster.id());
    for (const char* name : {"cluster_created", "took_over", "elected", "promoted"})
        if (const auto it = history.reign().find(name); it != history.reign().end())
            lines.add(fmt::format("{} ago: {}.", span(platform::boot_now() - it->second.at),
                                  it->second.what.text),
                      std::exchange(explained, true));
}

// The election protocol, for --verbose.
sentence_list explain_protocol(const cluster_service& cluster, const event_history& history) {
    const ballot promised = cluster.view().promised;
    if (promised.none()) return {"Has not promised any ballot."};
    sentence_list lines{fmt::format("Has promised ballot {}.", to_string(promised))};
    const auto elected = history.reign().find("elected");
    if (cluster.leads() && elected != history.reign().end())
        lines.push_back(fmt::format("Election result: {}.", evidence_text(elected->second.what)));
    return lines;
}

task<std::string> explain_repair(const explain_context& ctx) {
    const node_view view = ctx.cluster.view();
    const member* const primary = ctx.cluster.find(view.leader);
    if (ctx.cluster.leads() || primary == nullptr ||
        ctx.operations.find(operation::kind::clone) != nullptr)
        co_return "";
    advice_facts facts = repair_facts(snapshot_of(ctx.cluster, ctx.peers), ctx.cluster.id());
    facts.offers_last_resort = view.step_failed;
    std::string plain = advise_repair(view.step, facts);
    // The repairs that destroy the old data would be refused.
    if (plain.empty() || view.step.fault == error_kind::foreign_data ||
        ctx.cluster.state()->paused || ctx.cluster.durable().old_era_data)
        co_return plain;
    const config::postgres_section& own = *ctx.host.config.postgres;
    // The newest backup may predate a restore.
    if (own.backup.tool == config::backup_tool::pgbackrest &&
        !ctx.cluster.state()->timelines.back().restored)
        facts.delta_restore =
            fmt::format("pgbackrest {}{}--stanza={} --pg1-path=%d --delta restore",
                        own.backup.options, own.backup.options.empty() ? "" : " ", own.backup.name);
    // If measuring takes too long, the ordinary clone is named: its refusal names the other.
    std::function<result<bool>()> measure = [data = own.data_directory] {
        return postgres::has_room_for_copy(data);
    };
    const auto has_room = co_await ctx.disk_space.run(std::move(measure), disks_limit);
    facts.has_room = has_room.value_or(true);
    co_return advise_repair(view.step, facts);
}

task<sentence_list> explain_disks(const explain_context& ctx) {
    if (ctx.server == nullptr) co_return sentence_list();
    const auto disks = co_await ask_for_server_disks(
        ctx.disk_space, ctx.host.config.postgres->data_directory, disks_limit);
    sentence_list lines = explain_full_disks(disks, ctx.cluster.leads());
    std::string repair = co_await explain_repair(ctx);
    if (!repair.empty()) lines.push_back(std::move(repair));
    co_return lines;
}

task<api::node_explanation> explain_own_node(const explain_context& ctx) {
    const sentence_list disks = co_await explain_disks(ctx);
    if (ctx.cluster.leads() && !ctx.server->busy() && !ctx.host.upgrading())
        co_await ctx.check_configuration();
    if (ctx.cluster.state() == nullptr) co_return api::node_explanation();
    const cluster_service& cluster = ctx.cluster;
    const node_view view = cluster.view();
    const cluster_state& state = *cluster.state();
    const node_status own = ctx.peers.own_status();
    const api::obstacles commits = own.commits.value_or(api::obstacles());
    const std::string takeover = list_obstacles(own.takeover.value_or(api::obstacles()));
    explanation_text lines;
    explain_role(cluster, ctx.events.history, own, lines);
    if (ctx.server != nullptr) {
        explain_server(cluster, *ctx.server, lines);
        for (const std::string& sentence : disks) lines.add(sentence);
        if (const node_id chosen = wished_upstream(state, cluster.id());
            chosen != 0 && !cluster.leads())
            lines.add(
                view.upstream_reason.empty()
                    ? fmt::format("The configured upstream is {}.", cluster.quoted_name(chosen))
                    : fmt::format("The configured upstream is {}; {}.", cluster.quoted_name(chosen),
                                  view.upstream_reason),
                view.upstream_reason.empty());
        if (!takeover.empty())
            lines.add(fmt::format("Not eligible for automatic promotion: {}.", takeover),
                      std::ranges::all_of(*own.takeover, is_cluster_mode));
    }
    // Reaching the limit is an obstacle of its own.
    if (view.failovers_lately > 0)
        lines.add(fmt::format("Failovers in the last {}: {}.",
                              describe_duration(state.settings.failover_limit.window),
                              view.failovers_lately),
                  true);
    std::vector<api::decision> decisions;
    const auto& history = ctx.events.history.decisions();
    std::set<std::string> failures;  // of one that keeps recurring, the latest is enough
    for (auto it = history.rbegin(); it != history.rend() && decisions.size() < decisions_max; ++it)
        if (it->what.level != severity::error || it->what.name.empty() ||
            failures.insert(it->what.name).second)
            decisions.push_back({seconds(platform::boot_now() - it->at), it->what.name,
                                 it->what.text, evidence_text(it->what)});
    for (const api::obstacle& each : commits)
        if (each.check != cause_id::lease && !each.hint.empty()) lines.add(each.hint);
    const bool writable = view.writable && std::ranges::all_of(commits, &api::obstacle::partial);
    const auto defect = own.leads ? std::nullopt : defect_of(own);
    std::vector<node_id> awaited(view.awaited.begin(), view.awaited.end());
    co_return api::node_explanation{
        .name = ctx.host.config.node.name,
        .id = cluster.id(),
        .sentences = std::move(lines.all),
        .decisions = std::move(decisions),
        .reachable = true,
        .leads = cluster.leads(),
        .writable = writable,
        .term = view.promised.term,
        .why_not_candidate = defect ? defect->text : view.why_not_candidate,
        .why_not_writable = list_obstacles(commits),
        .details = explain_protocol(cluster, ctx.events.history),
        .election_awaits = std::move(awaited),
        .routine = std::move(lines.routine)};
}

api::node_explanation explain_silent_node(const peer_service& peers, const member& m) {
    std::string why = "Not responding.";
    for (const auto& link : peers.links())
        if (link.peer == m.id && !link.last_failure.empty())
            why = fmt::format("Unreachable: {}.", link.last_failure);
    if (const node_status* last = peers.status(m.id); last != nullptr && last->shutting_down)
        why = "Unreachable: its host announced a planned shutdown.";
    return {m.name, m.id, {why}};
}

std::string explain_leader(const api::node_explanation& leader) {
    if (leader.writable && !leader.why_not_writable.empty())
        return fmt::format("\"{}\" is the primary, but {}.", leader.name, leader.why_not_writable);
    if (leader.writable)
        return fmt::format("\"{}\" is the primary and accepts writes.", leader.name);
    return fmt::format("\"{}\" holds the lease but does not accept writes: {}.", leader.name,
                       leader.why_not_writable);
}

// `state`: the newest value, which this node may have missed. `nodes`: all that answered, this one
// included.
explanation_text explain_quorum(const explain_context& ctx, const cluster_state& state,
                                const std::map<node_id, api::node_explanation>& nodes) {
    explanation_text lines;
    node_id leader = 0;
    for (const auto& [id, one] : nodes)
        if (one.leads) leader = id;
    if (leader != 0) {
        lines.add(explain_leader(nodes.at(leader)));
        for (const auto& [id, one] : nodes)
            if (const node_status* status = ctx.peers.status(id);
                id != leader && id != ctx.cluster.id() && status != nullptr && status->leader == 0)
                lines.add(fmt::format(
                    R"({} does not hear from the primary. Run "replctl doctor" to test the links.)",
                    ctx.cluster.quoted_name(id)));
    } else {
        lines.add("There is no primary among the reachable nodes.");
        for (const auto& [id, one] : nodes)
            if (!one.why_not_candidate.empty())
                lines.add(fmt::format("{} is not a candidate: {}.", ctx.cluster.quoted_name(id),
                                      one.why_not_candidate));
    }
    std::size_t reached = 0;
    for (const node_id id : state.voters) reached += nodes.count(id);
    const std::size_t needed = majority_of(state.voters.size());
    lines.add(fmt::format("{} of {} voters are reachable; a majority is {}.", reached,
                          state.voters.size(), needed),
              true);
    node_set silent;
    for (const member& m : state.members)
        if (!nodes.contains(m.id)) silent.insert(m.id);
    if (!silent.empty())
        lines.add(fmt::format("Unreachable: {}.", quoted_names(state, silent)), true);
    for (const member& m : state.members)
        if (leader == 0 && !state.is_voter(m.id))
            lines.add(fmt::format("{} has no vote.", quoted_name(&state, m.id)));
    if (const auto moved = ctx.addresses.unrecorded_address())
        lines.add(fmt::format("{}. {}", moved->text, moved->hint));
    if (leader == 0 && reached < needed)
        lines.add(fmt::format("An election needs {} more {}.", needed - reached,
                              needed - reached == 1 ? "voter" : "voters"));
    return lines;
}

// R53. Unreachable members are listed elsewhere.
sentence_list explain_waits(const cluster_state& state,
                            const std::map<node_id, api::node_explanation>& nodes) {
    sentence_list lines;
    for (const auto& [id, one] : nodes) {
        node_set slow(one.election_awaits.begin(), one.election_awaits.end());
        std::erase_if(slow, [&](node_id other) { return !nodes.contains(other); });
        if (!slow.empty())
            lines.push_back(
                fmt::format("The election of {} is waiting for {}. If that lasts, check the disk "
                            "and the network there; \"replctl doctor\" shows their latency.",
                            quoted_name(&state, id), quoted_names(state, slow)));
    }
    return lines;
}

void explain_modes(const cluster_state& state, bool has_leader, explanation_text& lines) {
    if (state.next_voters) lines.add("The set of voters is being changed.");
    if (state.paused && state.paused->work != 0)
        lines.add(fmt::format(
            "Automatic failover is paused until this operation ends: {}. See \"replctl cluster "
            "status --operation\".",
            state.paused->reason));
    else if (state.paused)
        lines.add(fmt::format(
            "The cluster is paused{}. There is no failover until you run \"replctl cluster "
            "resume\".",
            api::describe_pause(*state.paused, {}).text));
    if (state.settings.failover == failover_mode::manual)
        lines.add("Failover is manual: a standby is promoted only by an operator.");
    if (const auto operation = api::describe_switchover(state); operation && state.switchover)
        lines.add(fmt::format("A switchover from \"{}\" to \"{}\" is in progress ({}).",
                              operation->from, operation->to, operation->phase));
    else if (operation && state.planned)
        lines.add(fmt::format(
            "A switchover to \"{}\" was scheduled by {}; \"replctl cluster status\" shows when.",
            operation->to, state.planned->by));
    if (!state.sync) return;
    // While there is a primary, a degraded mode is among the problems.
    if (state.sync->slack() == 0)
        lines.add(describe_sole_holder(state), has_leader);
    else
        lines.add(fmt::format("Synchronous mode: every acknowledged commit is on at least {} of "
                              "{}, and a failover "
                              "needs {} of them to respond.",
                              state.sync->slack() + 1, quoted_names(state, state.sync->members),
                              state.sync->quorum),
                  true);
}

// Null if that node does not answer.
const node_status* status_of_node(const explain_context& ctx, const node_status& own, node_id id) {
    return id == own.id ? &own : ctx.peers.status(id);
}

// R60: a cluster that has declared a host lost rotates a generated key.
bool join_needs_token(const explain_context& ctx) {
    const auto origin = ctx.proofs.secrets().key_origin();
    return !origin || *origin == api::secret_origin::generated;
}

// A server that is still recovering has no position yet, which does not mean that its data is lost.
sentence_list advice_on(const explain_context& ctx, const remedy& advised,
                        const node_reports& reports) {
    const node_status own = ctx.peers.own_status();
    if (advised.what != remedy::step::no_usable_data) {
        sentence_list lines = describe(advised, reports, join_needs_token(ctx));
        const node_status* status = status_of_node(ctx, own, advised.at);
        if (advised.what == remedy::step::none || status == nullptr) return lines;
        if (const auto defect = defect_of(*status))
            lines.insert(lines.begin(), fmt::format("{} cannot be promoted while {}. {}",
                                                    ctx.cluster.quoted_name(advised.at),
                                                    defect->text, defect->hint));
        return lines;
    }
    for (const auto& [id, report] : reports) {
        const node_status* status = status_of_node(ctx, own, id);
        if (status != nullptr && status->state == node_status::starting && !report.holds_nothing)
            return {fmt::format(
                "PostgreSQL on {} is starting, and cannot be promoted until it has replayed its "
                "WAL. Run \"replctl cluster show\" to follow it.",
                ctx.cluster.quoted_name(id))};
    }
    return describe(advised, reports, join_needs_token(ctx));
}

// The problems of `cluster show`, except the lease and a new address: the sentences explain those.
std::vector<diagnostic> present_problems(const explain_context& ctx) {
    std::vector<diagnostic> found = ctx.findings();
    const bool moved = ctx.addresses.unrecorded_address().has_value();
    std::erase_if(found, [&](const diagnostic& each) {
        return !each.is_problem() || !each.node || each.check == cause_id::lease ||
               (moved && each.check == cause_id::daemon && *each.node == ctx.host.config.node.name);
    });
    for (diagnostic& each : found) each.hint = without_referral(std::move(each.hint));
    return found;
}

task<api::explain_response> explain_cluster(const explain_context& ctx) {
    api::node_explanation own = co_await explain_own_node(ctx);
    auto last_failover = co_await ctx.failovers.last();
    survey found = co_await survey_members(ctx.cluster, ctx.peers);
    found.explanations[ctx.cluster.id()] = std::move(own);
    // A node that cannot be promoted, as with a full disk, does not fetch WAL either.
    const node_status own_status = ctx.peers.own_status();
    for (auto& [id, report] : found.reports)
        if (const node_status* status = status_of_node(ctx, own_status, id))
            report.salvage_failed = report.salvage_failed || defect_of(*status);
    const remedy advised = recommend(ctx.cluster.id(), found.reports);
    api::explain_response response{ctx.cluster.state()->cluster, ctx.host.config.node.name};
    response.last_failover = std::move(last_failover);
    explanation_text text = explain_quorum(ctx, advised.newest->value, found.explanations);
    const bool has_leader =
        std::ranges::any_of(found.explanations, [](const auto& each) { return each.second.leads; });
    explain_modes(advised.newest->value, has_leader, text);
    response.sentences = std::move(text.all);
    response.routine = std::move(text.routine);
    sentence_list advice = explain_waits(advised.newest->value, found.explanations);
    if (advice.empty() || !advised.stranded.empty() ||
        (advised.what != remedy::step::wait && advised.what != remedy::step::none))
        advice = advice_on(ctx, advised, found.reports);
    // The first sentence says whether there is a primary.
    response.sentences.insert(std::next(response.sentences.begin()), advice.begin(), advice.end());
    response.problems = present_problems(ctx);
    response.recommended = recommendation_of(advised, found.reports, join_needs_token(ctx));
    // The others do not answer a removed node, which is no reason to force a quorum.
    if (ctx.cluster.view().removed) {
        response.sentences = {fmt::format(
            "This node is no longer a member of the cluster. To add it again, run \"replctl {} "
            "join ADDRESS\" with a new token.",
            ctx.server != nullptr ? "node" : "witness")};
        response.recommended = {};
        response.problems.clear();
        response.routine.clear();
    }
    for (const member& m : ctx.cluster.state()->members) {
        const auto it = found.explanations.find(m.id);
        response.nodes.push_back(
            it != found.explanations.end() ? it->second : explain_silent_node(ctx.peers, m));
        for (std::string& line : response.nodes.back().sentences)
            line = without_referral(std::move(line));
        std::erase(response.nodes.back().sentences, "");
    }
    co_return response;
}

task<api::node_explanation> explain_for_peer(const explain_context& ctx) {
    api::node_explanation own = co_await explain_own_node(ctx);
    own.report = protocol::encode(ctx.cluster.core().report());
    co_return own;
}

}  // namespace

void add_explain_commands(command_table& table, const explain_context& ctx) {
    table.add<api::explain_request>(explain_cluster, ctx);
    table.add<api::node_explanation_request>(explain_for_peer, ctx);
}

}  // namespace repld
