#include "report/whatif/stop_verdict.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <optional>

#include "core/quorum.hpp"
#include "core/ranking.hpp"
#include "core/spans.hpp"
#include "node/commit_waits.hpp"
#include "node/planned_work.hpp"
#include "policy/successors.hpp"
#include "report/whatif/wording.hpp"

namespace repld {

namespace {

using api::stop_obstacle;
using api::stop_reason;

// --- would writes stop? -------------------------------------------------------------------------

std::optional<stop_obstacle> why_no_prediction(const stop_facts& facts) {
    const cluster_state& state = facts.state();
    const node_status* const primary = facts.status(state.leader);
    const auto in_progress = [](const char* what) {
        return stop_obstacle{stop_reason::operation, std::nullopt,
                             fmt::format("{} is in progress", what),
                             R"(See "replctl cluster status --operation".)"};
    };
    if (state.switchover || (primary != nullptr && !primary->waiting.empty()))
        return in_progress("a switchover");
    if (state.paused && state.paused->work != 0) return in_progress("an operation");
    if (primary != nullptr && primary->rolling_restart) return in_progress("a rolling restart");
    const loss_obstacle obstacle = forecast_loss(facts.input, {}).obstacle;
    if (obstacle == loss_obstacle::no_primary)
        return stop_obstacle{stop_reason::no_primary, std::nullopt,
                             "no running primary is reachable",
                             R"(Run "replctl cluster explain".)"};
    if (obstacle == loss_obstacle::stale_state)
        return stop_obstacle{stop_reason::other, std::nullopt,
                             "this node's cluster state is out of date", "Try again."};
    return std::nullopt;
}

// The cluster as it would be once `successor` had taken over.
forecast_input after_switchover(forecast_input input, node_id successor) {
    cluster_state& state = input.current.value;
    const node_id former = std::exchange(state.leader, successor);
    if (single_vote_is_moving(state)) state.voters = {successor};  // R23
    std::swap(input.nodes.at(former), input.nodes.at(successor));
    for (auto& [id, ready] : input.nodes)
        if (ready.streams_from == former)
            ready.streams_from = ready.cannot_follow.contains(successor) ? 0 : successor;
    return input;
}

// Precondition: `id` is not the leader of `input`.
std::optional<stop_obstacle> why_loss_stops_writes(const forecast_input& input,
                                                   const node_status* primary, node_id id) {
    const loss_scenario scenario{.name = {}, .lost = {id}};
    const forecast predicted = predict_loss(input, primary, scenario.lost);
    if (predicted.verdict == loss_verdict::not_needed) return std::nullopt;
    const bool blocks = predicted.verdict == loss_verdict::blocked;
    stop_obstacle found{
        blocks ? stop_reason::commits_block : stop_reason::no_majority, std::nullopt,
        blocks ? "writes would stop, because too few standbys could confirm commits"
               : "writes would stop, because no majority of the voters would remain"};
    if (blocks || predicted.obstacle == loss_obstacle::no_majority) {
        const api::whatif_row row = describe_forecast(input, scenario, predicted);
        if (!row.remedies.empty()) found.hint = row.remedies.front();
    }
    return found;
}

// 0: there is none.
node_id planned_successor(const stop_facts& facts) {
    cluster_snapshot now{facts.state(), facts.state().leader};
    for (const auto& [id, status] : facts.statuses) now.reachable[id] = &status;
    const std::vector<node_id> able = successors(now, handover::planned);
    return able.empty() ? 0 : able.front();
}

std::optional<stop_obstacle> why_no_handover(const stop_facts& facts, node_id successor,
                                             stop_kind kind) {
    const cluster_state& state = facts.state();
    if (state.paused)
        return stop_obstacle{stop_reason::paused, std::nullopt,
                             "writes would stop, because the primary does not move in a pause",
                             R"(Run "replctl cluster resume" first.)"};
    if (successor == 0)
        return stop_obstacle{stop_reason::no_successor, std::nullopt,
                             "writes would stop, because no standby can take over",
                             state.has_standby()
                                 ? R"(Run "replctl cluster show" to see why.)"
                                 : R"(Add a standby with "replctl node join ADDRESS".)"};
    if (facts.status(successor)->is_unfit())
        return stop_obstacle{stop_reason::no_successor, state.find(successor)->name,
                             fmt::format("{} would take over, and is unfit for that",
                                         quoted_name(&state, successor)),
                             R"(Run "replctl cluster diff" to see why.)"};
    const std::set<std::string>& unlogged = facts.status(state.leader)->unlogged_rows;
    if (unlogged.empty()) return std::nullopt;
    const bool drains = kind == stop_kind::drain;
    return stop_obstacle{
        stop_reason::unlogged_tables, std::nullopt,
        fmt::format("{} the unlogged tables in database {}",
                    drains ? "the switchover would empty"
                           : "writes would stop, because the primary keeps its role for",
                    fmt::join(unlogged, ", ")),
        fmt::format(R"(If their rows may be lost, add "unlogged" to postgres.accept_differences )"
                    "on every data node, and reload repld.{}",
                    drains ? "" : " To keep them, accept the outage and reboot anyway.")};
}

// Precondition: a prediction is possible.
stop_verdict judge_writes(const stop_facts& facts, node_id id, stop_kind kind) {
    stop_verdict verdict;
    std::optional<stop_obstacle> found;
    if (id != facts.state().leader) {
        found = why_loss_stops_writes(facts.input, facts.status(facts.state().leader), id);
    } else {
        verdict.successor = planned_successor(facts);
        found = why_no_handover(facts, verdict.successor, kind);
        if (!found)
            found = why_loss_stops_writes(after_switchover(facts.input, verdict.successor), nullptr,
                                          id);
    }
    if (found) verdict.obstacles.push_back(std::move(*found));
    return verdict;
}

// --- is another member away? --------------------------------------------------------------------

bool has_backlog(const stop_facts& facts, const node_status& standby) {
    const cluster_state& state = facts.state();
    const node_status& primary = *facts.status(state.leader);
    // A replay that an operator holds back never catches up.
    const bool is_held = standby.replay_delay_seconds > 0 || standby.replay_paused;
    const auto measured = std::ranges::find(primary.ready.lag, standby.id, &standby_lag::id);
    if (measured != primary.ready.lag.end() &&
        (measured->stalled || exceeds_max_lag(state.settings, measured->bytes)))
        return true;
    if (is_held) return false;
    const bool keeps_own_list = state.sync && state.sync->keeps_owners_list;
    return exceeds_max_lag(state.settings, lag_of(standby, &primary)) ||
           (!keeps_own_list && is_due_as_synchronous(state, standby.id));
}

// Precondition: a prediction is possible.
std::optional<stop_obstacle> why_not_in_service(const stop_facts& facts, const member& m) {
    const cluster_state& state = facts.state();
    const auto because = [&m](stop_reason reason, const char* text) {
        return stop_obstacle{
            reason, m.name, fmt::format("\"{}\" {}", m.name, text),
            m.role == node_role::witness
                ? fmt::format(
                      R"(If it is gone for good, run "replctl witness unregister --node {}".)",
                      m.name)
                : fmt::format(R"(To go on without it, run "replctl node drain {}".)", m.name)};
    };
    const node_status* const status = facts.status(m.id);
    if (status == nullptr) return because(stop_reason::away, "is away");
    if (status->shutting_down) return because(stop_reason::away, "is stopping or restarting");
    if (m.id == state.leader) return std::nullopt;
    const bool has_server = m.role == node_role::data;
    if (!is_in_service(state, *status))
        return because(stop_reason::catching_up,
                       has_server ? "is not streaming" : "does not know the primary yet");
    if (has_server && has_backlog(facts, *status))
        return because(stop_reason::catching_up, "is still catching up");
    if (state.is_voter(m.id) && (facts.input.nodes.at(state.leader).silent.contains(m.id) ||
                                 !status->ready.cannot_vote.empty()))
        return because(stop_reason::catching_up, "is not voting yet");
    return std::nullopt;
}

std::optional<stop_obstacle> why_reserved(const stop_facts& facts, const member& m) {
    const auto found = facts.reservations.find(m.id);
    if (found == facts.reservations.end() || !found->second.held_by) return std::nullopt;
    return stop_obstacle{
        stop_reason::reserved, m.name,
        fmt::format("\"{}\" is about to go down, reserved by {}", m.name, *found->second.held_by),
        fmt::format(R"(That ends with its return, in {}, or with "replctl node ok-to-stop )"
                    R"(--release --node {}".)",
                    describe_duration(std::chrono::seconds(found->second.seconds_left)), m.name)};
}

}  // namespace

std::string stop_verdict::reason() const {
    std::string clauses;
    for (const stop_obstacle& each : obstacles)
        clauses += (clauses.empty() ? "" : "; ") + each.text;
    return clauses;
}

// The remedy of a later obstacle would not remove the first.
std::string stop_verdict::hint() const {
    return obstacles.empty() ? std::string() : obstacles.front().hint;
}

stop_verdict judge_stop(const stop_facts& facts, node_id id, stop_kind kind) {
    if (auto unknown = why_no_prediction(facts)) return {{std::move(*unknown)}};
    const cluster_state& state = facts.state();
    // Draining a member that is out of service is the way to go on without it.
    const member* const own = state.find(id);
    if (kind == stop_kind::drain && own != nullptr && id != state.leader) {
        const node_status* const status = facts.status(id);
        if (own->drained || status == nullptr) return {};
        if (why_not_in_service(facts, *own)) return judge_writes(facts, id, kind);
    }
    stop_verdict verdict = judge_writes(facts, id, kind);
    for (const member& m : state.members) {
        if (m.id == id) continue;
        auto found = why_reserved(facts, m);
        if (!found && !m.drained && !m.leaving) found = why_not_in_service(facts, m);
        if (found) verdict.obstacles.push_back(std::move(*found));
    }
    return verdict;
}

void add_margin_finding(const stop_facts& facts, std::vector<diagnostic>& findings) {
    const cluster_state& state = facts.state();
    node_set away;
    for (const node_id id : state.voters)
        if (facts.status(id) == nullptr) away.insert(id);
    const auto reports_it = [](const diagnostic& f) {
        return f.is_problem() &&
               (f.check == cause_id::voters || (f.check == cause_id::daemon && f.peer.empty()));
    };
    if (away.empty() || std::ranges::any_of(findings, reports_it)) return;
    // An operation does not change who is needed.
    stop_facts at_rest = facts;
    at_rest.input.current.value.switchover.reset();
    if (!facts.input.nodes.contains(state.leader) ||
        forecast_loss(at_rest.input, {}).verdict == loss_verdict::unknown)
        return;
    node_set needed;
    for (const auto& [id, status] : facts.statuses)
        for (const stop_obstacle& each : judge_writes(at_rest, id, stop_kind::drain).obstacles)
            if (each.cause != stop_reason::paused && each.cause != stop_reason::unlogged_tables)
                needed.insert(id);
    if (needed.empty()) return;
    std::erase_if(findings, [](const diagnostic& f) { return f.check == cause_id::voters; });
    findings.push_back(api::diagnose(
        severity_level::problem, std::nullopt, cause_id::voters,
        fmt::format("while {} {} away, writes would stop with the loss of one of: {}",
                    quoted_names(state, away), away.size() == 1 ? "is" : "are",
                    quoted_names(state, needed)),
        R"(Keep those hosts up. "replctl node ok-to-stop" says when the next may go down.)"));
}

forecast predict_loss(const forecast_input& input, const node_status* primary,
                      const node_set& lost) {
    forecast predicted = forecast_loss(input, lost);
    if (predicted.verdict != loss_verdict::not_needed || primary == nullptr) return predicted;
    std::size_t missing = 0;
    for (const node_id id : lost) missing += primary->confirming.count(id);
    if (missing <= primary->confirming_spare) return predicted;
    predicted.verdict = loss_verdict::blocked;
    predicted.obstacle = loss_obstacle::too_few_standbys;
    predicted.downtime.reset();
    return predicted;
}

}  // namespace repld
