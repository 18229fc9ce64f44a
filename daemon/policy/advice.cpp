#include "policy/advice.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "node/cluster.hpp"
#include "policy/preconditions.hpp"
#include "policy/restart_plan.hpp"
#include "policy/successors.hpp"
#include "policy/switchover_basis.hpp"
#include "policy/verdicts.hpp"

namespace repld {

namespace {

using check_list = std::vector<finding>;

bool has_option(const api::invocation& line, std::string_view option) {
    return std::ranges::find(line.options, option) != line.options.end();
}

finding refused_because(std::string reason) {
    return {{}, finding::verdict::refused, std::move(reason)};
}

// The commands query the servers for these problems. Advice takes each node's own report instead.
void add_reported(const cluster_snapshot& now, node_id id, std::initializer_list<cause_id> checks,
                  check_list& found) {
    const node_status* const status = now.status(id);
    if (status == nullptr) return;
    for (const diagnostic& each : status->troubles)
        if (std::ranges::find(checks, each.check.id()) != checks.end())
            found.push_back({each.check, finding::verdict::blocked,
                             fmt::format(R"(the check "{}" fails on {})", each.check.name(),
                                         quoted_name(&now.state, id))});
}

switchover_basis basis_for(const cluster_snapshot& now, const node_status& primary, node_id to) {
    switchover_basis basis{.state = &now.state,
                           .from = primary.id,
                           .to = to,
                           .from_writable = primary.writable,
                           .voters_reached = primary.reached};
    // The primary's own count may be a status round old.
    const auto is_reachable = [&now](node_id id) { return now.status(id) != nullptr; };
    const auto reachable = std::ranges::count_if(now.state.voters, is_reachable);
    basis.voters_reached = std::max(basis.voters_reached, static_cast<std::size_t>(reachable));
    const node_status* const target = now.status(to);
    if (target == nullptr) return basis;
    basis.to_reachable = true;
    basis.to_streaming = target->streaming && target->upstream == primary.id;
    basis.to_replay_paused = target->replay_paused;
    basis.takeover = target->takeover;
    // The two positions are of different moments, so only the target can tell that it lags.
    if (has_obstacle(*target, api::obstacle_cause::lag) && primary.receive > target->receive)
        basis.lag_bytes = primary.receive.value - target->receive.value;
    return basis;
}

// Adds --to if it is missing.
check_list check_switchover_advice(api::invocation& line, const cluster_snapshot& now,
                                   const node_status& primary) {
    const member* target = nullptr;
    if (const auto named = std::ranges::find(line.options, "--to"); line.options.end() - named >= 2)
        target = now.state.find(*std::next(named));
    if (!has_option(line, "--to")) {
        std::vector<node_id> able = successors(now, handover::planned);
        // Its checks name what keeps it from a planned handover.
        if (able.empty()) able = successors(now, handover::failover);
        if (!able.empty()) target = now.state.find(able.front());
        if (target != nullptr) line.options.insert(line.options.end(), {"--to", target->name});
    }
    if (target == nullptr) return {refused_because("no standby can take over")};
    check_list found;
    check_switchover_basis(basis_for(now, primary, target->id), found);
    add_reported(now, primary.id, {cause_id::archiving, cause_id::files, cause_id::programs},
                 found);
    add_reported(now, target->id, {cause_id::fitness, cause_id::programs}, found);
    return found;
}

bool may_refuse_sessions(const std::optional<api::obstacles>& obstacles) {
    using enum api::obstacle_cause;
    return obstacles && std::ranges::any_of(*obstacles, [](const api::obstacle& each) {
               return each.cause == server_down || each.cause == starting ||
                      each.cause == not_responding || each.cause == disk_full ||
                      each.cause == damaged || each.cause == no_sessions;
           });
}

restart_node restart_node_from(const node_status* status) {
    if (status == nullptr) return {"its repld is unreachable"};
    if (!status->is_running() || may_refuse_sessions(status->commits) ||
        may_refuse_sessions(status->takeover))
        return {"PostgreSQL is not working there"};
    restart_node node{.upstream = status->streaming ? status->upstream : 0};
    node.facts.in_recovery = !status->leads;
    node.facts.replay_paused = status->replay_paused;
    node.facts.apply_delay_ms = has_obstacle(*status, api::obstacle_cause::held_back) ? 1 : 0;
    return node;
}

// It is unfit for a reason that the restart would not remove.
bool stays_unfit(const node_status& status) {
    return std::ranges::any_of(status.troubles, [](const diagnostic& each) {
        return each.check == cause_id::fitness && !each.action;
    });
}

// Only a query tells which nodes have a pending change, so all are taken to restart.
check_list check_restart_advice(const cluster_snapshot& now) {
    restart_view view{.state = &now.state,
                      .primary = now.leader,
                      .successors = successors(now, handover::planned)};
    for (const member& m : now.state.members) {
        if (m.role != node_role::data || (m.leaving && m.id != now.leader)) continue;
        restart_node& node = view.nodes[m.id] = restart_node_from(now.status(m.id));
        if (m.id != now.leader) node.unavailable = why_not_restartable(m, node);
    }
    restart_plan plan = plan_restart(view);
    for (const auto& [id, node] : view.nodes)
        add_reported(now, id, {cause_id::files}, plan.findings);
    const auto is_unfit = [&now](node_id id) { return stays_unfit(*now.status(id)); };
    if (!plan.candidates.empty() && std::ranges::all_of(plan.candidates, is_unfit))
        add_reported(now, plan.candidates.front(), {cause_id::fitness}, plan.findings);
    return std::move(plan.findings);
}

check_list check_parameter_advice(const cluster_snapshot& now) {
    check_list found;
    for (const member& m : now.state.members)
        if (m.role == node_role::data && !restart_node_from(now.status(m.id)).unavailable.empty())
            found.push_back({.check = cause_id::nodes,
                             .is = finding::verdict::blocked,
                             .text = fmt::format(R"("{}" keeps its value)", m.name),
                             .waived_by = "--skip-unavailable"});
    return found;
}

check_list check_command(api::invocation& line, const cluster_snapshot& now) {
    if (line.command == "cluster parameter") return check_parameter_advice(now);
    if (line.command == "node service") {
        const member* const at = now.state.find(line.node);
        if (at == nullptr || !has_option(line, "restart") || !commits_depend_on(now, at->id))
            return {};
        return {{.check = cause_id::synchronous,
                 .is = finding::verdict::blocked,
                 .text = "commits would block meanwhile",
                 .waived_by = "--force"}};
    }
    const bool restarts = line.command == "cluster restart";
    if (!restarts && line.command != "standby switchover") return {};
    const node_status* const primary = now.status(now.leader);
    if (primary == nullptr) return {refused_because("no primary is reachable")};
    if (primary->rolling_restart) return {refused_because("a rolling restart is in progress")};
    return restarts ? check_restart_advice(now) : check_switchover_advice(line, now, *primary);
}

std::string sentence_to_run(const std::string& purpose, const api::invocation& line) {
    return fmt::format("{}{} {}.", purpose, purpose.empty() ? "Run" : ", run", line.quoted());
}

}  // namespace

std::string check_action(api::action& proposed, const cluster_snapshot& now,
                         const std::string& about) {
    api::invocation& line = proposed.run;
    const std::string purpose = std::exchange(proposed.purpose, std::nullopt).value_or("");
    if (line.node.empty() && line.command == "node service") line.node = about;
    const bool forced = has_option(line, "--force");
    std::string cost;
    for (const finding& each : check_command(line, now)) {
        if (each.is != finding::verdict::refused &&
            (each.is != finding::verdict::blocked || forced))
            continue;
        if (each.waived_by.empty()) {
            if (!proposed.waits_for.empty()) continue;
            proposed.waits_for = each.text;
            proposed.first = each.first;
        } else if (!has_option(line, each.waived_by)) {
            line.options.push_back(each.waived_by);
            cost = fmt::format(" {} accepts that {}.", each.waived_by, each.text);
        }
    }
    if (proposed.waits_for.empty()) return sentence_to_run(purpose, line) + cost;
    // A hint quotes a whole command line only if it can be typed now.
    return fmt::format(
        R"({}{}"{}{}{}" is needed, but would be refused now because {}.{})", purpose,
        purpose.empty() ? "The command " : ", ", line.command, line.options.empty() ? "" : " ",
        fmt::join(line.options, " "), proposed.waits_for,
        proposed.first ? fmt::format(" Run {} first.", proposed.first->quoted()) : "");
}

std::string advise(const cluster_service& cluster, const peer_service& peers,
                   api::action proposed) {
    if (cluster.state() == nullptr)
        return sentence_to_run(proposed.purpose.value_or(""), proposed.run);
    return check_action(proposed, snapshot_of(cluster, peers));
}

advice_facts repair_facts(const cluster_snapshot& now, node_id id) {
    const auto name_of_member = [&now](node_id of) {
        const member* const m = now.state.find(of);
        return m != nullptr ? m->name : std::string();
    };
    return {.node = name_of_member(id),
            .primary = name_of_member(now.leader),
            .commits_need_it = commits_depend_on(now, id)};
}

}  // namespace repld
