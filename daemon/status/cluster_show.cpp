#include "status/cluster_show.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/units.hpp"
#include "core/upstream.hpp"
#include "logging/redact.hpp"
#include "services/reporting.hpp"

namespace repld {

namespace {

using warning_list = std::vector<api::cluster_warning>;

std::optional<std::string> member_name(const cluster_state& state, node_id id) {
    const member* m = state.find(id);
    return m != nullptr ? std::optional(m->name) : std::nullopt;
}

api::member_report describe_member(const status_board& board, const cluster_state& state,
                                   const member& m, node_id leader, boot_time now) {
    const node_status* known = board.find(m.id);
    const node_status blank;
    const node_status& s = known != nullptr ? *known : blank;
    const duration age = known != nullptr ? now - *board.heard_at(m.id) : duration::max();
    api::member_report line{m.id, m.name};
    line.reachable = age <= status_board::silence_limit(state);
    line.role = m.role == node_role::witness                       ? api::member_role::witness
                : m.id == leader || (s.writable && line.reachable) ? api::member_role::primary
                                                                   : api::member_role::standby;
    line.state = line.reachable ? s.state : api::member_report::unreachable;
    line.reason = line.reachable ? s.reason
                  : known != nullptr
                      ? fmt::format("last heard of {} s ago", age / std::chrono::seconds(1))
                      : "never heard of";
    if (m.id != leader) line.upstream = member_name(state, s.upstream);
    line.upstream_wished = member_name(state, wished_upstream(state, m.id));
    line.streaming = line.reachable && s.streaming;
    if (s.timeline != 0) line.timeline = s.timeline;
    line.receive_lsn = s.receive;
    line.replay_lsn = s.replay;
    if (m.role == node_role::data && s.replay.valid()) {
        line.lag_bytes = lag_of(s, board.find(leader));
        line.lag_seconds = rounded(s.lag_seconds, 0.001);
    }
    line.location = m.location;
    line.priority = m.priority;
    line.voter = state.is_voter(m.id);
    if (known != nullptr) line.last_seen_seconds = rounded(seconds(age), 0.001);
    // Earlier versions put the password of a client key into the agreed value.
    if (!m.conninfo.empty()) line.conninfo = logging::redact(m.conninfo);
    line.address = m.address;
    return line;
}

// `s`: its status, or null if it is not reachable.
void warn_of_member(const member& m, const node_status* s, node_id leader, warning_list& warnings) {
    const auto warn = [&](std::string check, std::string text, std::string hint) {
        warnings.push_back({m.name, std::move(check), std::move(text), std::move(hint)});
    };
    if (s == nullptr)
        return warn(
            "daemon", fmt::format("node \"{}\" (id {}) is not reachable", m.name, m.id),
            fmt::format("Check that its host and its repld are up and that {} can be reached.",
                        m.address));
    if (m.role == node_role::data && m.id != leader) {
        const std::string why = s->reason.empty() ? "" : ": " + s->reason;
        if (!s->is_running())
            warn("streaming", fmt::format("node \"{}\" is {}{}", m.name, s->state, why), "");
        else if (leader != 0 && !s->streaming)
            warn("streaming", fmt::format("node \"{}\" does not stream{}", m.name, why), "");
    }
    for (const host_trouble& t : s->troubles)
        warn(t.check.empty() ? "configuration" : t.check,
             fmt::format("node \"{}\": {}", m.name, t.text), t.hint);
    if (s->guard_failed())
        warn(
            "guard",
            fmt::format("node \"{}\" has no guard, and no lease without one: {}", m.name, s->guard),
            "See \"replctl daemon status\" and the log of repld there.");
    if (s->guard_disabled()) {
        warn("guard",
             fmt::format(
                 "the guard of node \"{}\" is switched off: when its repld hangs or is killed, "
                 "nothing keeps its PostgreSQL from accepting writes after its lease",
                 m.name),
             "Set guard.enabled to on in repld.yaml and restart repld there.");
        warnings.back().advisory = true;  // an operator has chosen that
    }
}

void warn_of_cluster(const cluster_state& state, const node_view& view, const node_status* primary,
                     api::cluster_report& report) {
    const auto warn = [&](const char* check, std::string text, std::string hint) {
        report.warnings.push_back({std::nullopt, check, std::move(text), std::move(hint)});
    };
    const char* const next = "Run \"replctl cluster explain\" for the next step.";
    if (!report.leader)
        warn("primary",
             fmt::format("no node holds the lease{}{}", view.state.empty() ? "" : ": ", view.state),
             view.why_not_candidate.empty()
                 ? next
                 : fmt::format("This node is no candidate: {}. {}", view.why_not_candidate, next));
    else if (primary == nullptr || !primary->writable)
        report.warnings.push_back(
            {report.leader, "lease",
             fmt::format("node \"{}\" holds the lease and is not writable yet", *report.leader)});
    if (report.pause)
        warn("pause",
             fmt::format("the cluster is paused{}: no automatic failover, and no lease is enforced",
                         report.pause->text),
             "End it with \"replctl cluster resume\".");
    if (view.failovers_rest > duration::zero())
        warn("failover",
             fmt::format(
                 "no automatic failover for the next {}: there were {} within {} (failover_limit)",
                 format_duration(std::chrono::ceil<std::chrono::seconds>(view.failovers_rest)),
                 state.settings.failover_limit.count,
                 format_duration(state.settings.failover_limit.window)),
             "\"replctl cluster resume --acknowledge\" allows it at once.");
}

}  // namespace

duration paused_since(const node_view& view, bool is_leader, const node_status* primary,
                      duration age) {
    if (is_leader) return view.paused_for;
    if (primary == nullptr || !primary->leads || primary->paused_ms == 0) return duration::zero();
    return std::chrono::milliseconds(primary->paused_ms) + age;
}

api::cluster_summary summarize(const status_board& board, const cluster_state& state,
                               const node_view& view, node_id self, boot_time now) {
    api::cluster_summary summary{state.cluster, member_name(state, view.leader), view.promised.term,
                                 state.paused.has_value()};
    const node_status* primary = board.find(view.leader);
    if (state.paused)
        summary.pause = api::describe_pause(
            *state.paused,
            paused_since(view, view.leader == self, primary, board.age(view.leader, now)));
    summary.operation = api::describe_switchover(state);
    if (primary == nullptr) return summary;
    for (const waiting_switchover& one : primary->waiting)
        summary.waiting_operations.push_back(
            {.from = api::name_or_id(state, primary->id),
             .to = api::name_or_id(state, one.to),
             .by = one.by,
             .waits_until = one.until.empty() ? "the checks have been made" : one.until});
    return summary;
}

api::cluster_report describe_cluster(const status_board& board, const cluster_state& state,
                                     const node_view& view, node_id self, boot_time now) {
    api::cluster_report report{summarize(board, state, view, self, now)};
    report.source = member_name(state, self).value_or("");
    report.version = state.version;
    std::size_t reached = 0;
    for (const member& m : state.members) {
        const api::member_report& line =
            report.nodes.emplace_back(describe_member(board, state, m, view.leader, now));
        if (line.voter && line.reachable) ++reached;
        warn_of_member(m, line.reachable ? board.find(m.id) : nullptr, view.leader,
                       report.warnings);
        if (!line.voter)
            report.notes.push_back(fmt::format(
                "node \"{}\" is a spare: it does not vote, so that the number of voters stays odd",
                m.name));
    }
    const node_status* primary = board.find(view.leader);
    warn_of_cluster(state, view, primary, report);
    const std::size_t voters = state.voters.size();
    if (2 * reached <= voters)
        report.warnings.push_back({std::nullopt, "voters",
                                   fmt::format("only {} of {} voters can be reached: there is no "
                                               "majority, so no node may be writable",
                                               reached, voters),
                                   "Bring back one of the nodes that are not reachable."});
    else if (reached < voters && reached == voters / 2 + 1)
        report.notes.emplace_back("the loss of one more voter stops the primary");

    // The leader's own report counts: a node that has just started knows of no lease.
    const bool is_leader = view.leader == self;
    const bool has_quorum =
        is_leader ? view.has_quorum : primary != nullptr && primary->leads && primary->has_quorum;
    std::int64_t lease_left_ms = view.lease_left / std::chrono::milliseconds(1);
    if (lease_left_ms == 0 && primary != nullptr) lease_left_ms = primary->lease_left_ms;
    report.quorum = {voters,
                     is_leader ? std::min(view.reached, reached) : reached,
                     report.leader && has_quorum,
                     report.leader,
                     lease_left_ms,
                     view.state};
    return report;
}

}  // namespace repld
