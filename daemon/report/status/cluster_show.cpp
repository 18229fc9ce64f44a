#include "report/status/cluster_show.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>

#include "api/doctor.hpp"
#include "core/confirmed.hpp"
#include "core/placement.hpp"
#include "core/spans.hpp"
#include "core/sync_set.hpp"
#include "core/upstream.hpp"
#include "logging/redact.hpp"
#include "node/reporting.hpp"
#include "policy/advice.hpp"
#include "policy/root_causes.hpp"
#include "policy/successors.hpp"
#include "policy/verdicts.hpp"

namespace repld {

namespace {

constexpr const char* explain_hint = "Run \"replctl cluster explain\" for the next step.";

std::optional<std::string> member_name(const cluster_state& state, node_id id) {
    const member* m = state.find(id);
    return m != nullptr ? std::optional(m->name) : std::nullopt;
}

// What the answering node knows.
struct cluster_picture {
    const status_board& board;
    const cluster_state& state;
    const node_view& view;
    node_id self;
    boot_time now;
    const std::vector<net::link_status>& links;

    [[nodiscard]] bool reaches(node_id id) const {
        return board.silence(id, now) <= status_board::silence_limit(state);
    }
    [[nodiscard]] std::string name(node_id id) const { return quoted_name(&state, id); }
    [[nodiscard]] cluster_snapshot snapshot() const {
        cluster_snapshot made{state, view.leader};
        for (const member& m : state.members)
            if (reaches(m.id)) made.reachable[m.id] = board.find(m.id);
        return made;
    }
    // The first reachable member whose status satisfies `wanted`; 0: none.
    [[nodiscard]] node_id find_reachable(const auto& wanted) const {
        for (const member& m : state.members)
            if (reaches(m.id) && wanted(board.last(m.id))) return m.id;
        return 0;
    }
};

// It was the primary when it was last seen. After a restart of this daemon only the cluster state
// shows that: the node began the current timeline or the one before.
bool was_lost_as_primary(const cluster_picture& c, node_id id) {
    if (c.reaches(id)) return false;
    if (const node_status* last = c.board.find(id)) return last->leads;
    const auto& timelines = c.state.timelines;
    return id == c.state.leader ||
           (timelines.size() > 1 && timelines[timelines.size() - 2].by.node == id);
}

// A lost primary keeps its role until it has a successor.
member_role role_of(const cluster_picture& c, const member& m) {
    if (m.role == node_role::witness) return member_role::witness;
    const bool has_successor = c.view.leader != 0 || m.id != c.state.leader ||
                               c.find_reachable([](const node_status& s) { return s.leads; }) != 0;
    const bool primary = m.id == c.view.leader ||
                         (c.reaches(m.id) && c.board.last(m.id).writable) ||
                         (was_lost_as_primary(c, m.id) && !has_successor);
    return primary ? member_role::primary : member_role::standby;
}

api::member_report describe_member(const cluster_picture& c, const member& m) {
    const bool known = c.board.find(m.id) != nullptr;
    const node_status& s = c.board.last(m.id);
    const duration age = c.board.silence(m.id, c.now);
    api::member_report line{m.id, m.name, role_of(c, m)};
    line.reachable = c.reaches(m.id);
    line.former_primary = line.role == member_role::standby && was_lost_as_primary(c, m.id);
    line.state = line.reachable ? s.state : api::member_report::unreachable;
    line.reason = line.reachable ? s.reason
                  : known        ? fmt::format("last seen {} ago", describe_duration(age))
                                 : "not seen since this daemon started";
    if (m.id != c.view.leader) line.upstream = member_name(c.state, s.upstream);
    line.upstream_wished = member_name(c.state, wished_upstream(c.state, m.id));
    line.streaming = line.reachable && s.streaming;
    if (s.timeline != 0) line.timeline = s.timeline;
    line.receive_lsn = s.receive;
    line.replay_lsn = s.replay;
    if (m.role == node_role::data && s.replay.valid()) {
        const node_id last_primary = c.view.leader != 0 ? c.view.leader : c.state.leader;
        // A primary that is out of reach may have written any amount since its last status.
        if (const node_status& primary = c.board.last(last_primary);
            c.reaches(last_primary) && primary.leads && primary.replay.valid())
            line.lag_bytes = lag_of(s, &primary);
        const double behind = c.board.lag_seconds(m.id, line.reachable, c.now);
        if (line.lag_bytes || behind > 0) line.lag_seconds = behind;
    }
    line.location = m.location;
    line.priority = m.priority;
    line.drained = m.drained;
    line.no_sync = m.no_sync;
    line.no_reads = m.no_reads;
    line.voter = c.state.is_voter(m.id);
    if (known) line.last_seen_seconds = rounded(seconds(age), 0.001);
    // Earlier versions put the password of a client key into the agreed value.
    if (!m.conninfo.empty()) line.conninfo = logging::redact(m.conninfo);
    line.address = m.address;
    line.repld_version = s.program_version;
    line.repld_commit = s.program_commit;
    line.postgres_version = s.server_version;
    if (!line.reachable) return line;
    line.commit_obstacles = s.commits;
    line.takeover_obstacles = s.takeover;
    line.pending_restart = s.pending_restart;
    line.synchronous = s.streaming && m.id != c.state.leader && c.state.sync &&
                       c.state.sync->members.contains(m.id) && required_standbys(c.state) > 0 &&
                       !c.board.last(c.state.leader).continues_alone;
    return line;
}

api::synchronous_report describe_synchronous(const cluster_state& state,
                                             const node_status& primary) {
    api::synchronous_report report{.wanted = state.settings.synchronous,
                                   .strict = state.settings.strict};
    if (!state.sync) return report;
    report.required = primary.continues_alone ? 0 : required_standbys(state);
    report.own_list = state.sync->keeps_owners_list;
    for (const member& m : state.members)
        if (m.id != state.leader && state.sync->members.contains(m.id))
            report.standbys.push_back(m.name);
    return report;
}

// --- the warnings; root_causes.cpp removes those that others explain ----------------------------

using warning_list = std::vector<diagnostic>;

// A member that still has contact with the primary `id`, which this node has not heard from for so
// long that its lease would have expired everywhere if it were down. 0: none.
node_id still_in_contact_with(const cluster_picture& c, node_id id) {
    const duration expired = c.state.settings.lease_duration + status_board::silence_limit(c.state);
    if (id == 0 || c.board.silence(id, c.now) <= expired) return 0;
    return c.find_reachable([&](const node_status& s) { return s.id != c.self && s.leader == id; });
}

std::string describe_link_failure(const cluster_picture& c, const member& m) {
    for (const net::link_status& link : c.links)
        if (link.peer == m.id && !link.up && !link.last_failure.empty())
            return fmt::format("Last error for \"{}\": {}{}", m.name, link.last_failure,
                               link.last_failure.ends_with('.') ? "" : ".");
    return fmt::format("No response from \"{}\" at {}.", m.name, m.address);
}

diagnostic warn_unreachable(const cluster_picture& c, const member& m,
                            const api::member_report& line) {
    diagnostic w{.check = cause_id::daemon, .node = m.name};
    w.detail = describe_link_failure(c, m);
    if (const node_id other = still_in_contact_with(c, m.id)) {
        w.text =
            fmt::format("this node, {}, is cut off from primary \"{}\"", c.name(c.self), m.name);
        w.detail += fmt::format(" Node {} still reaches the primary, so there is no failover.",
                                c.name(other));
        w.hint = "Run \"replctl cluster crosscheck\" to find the broken connections.";
        return w;
    }
    const std::string role = line.former_primary ? "former primary" : to_string(line.role);
    w.text = fmt::format("{} \"{}\" is not reachable", role, m.name);
    if (c.board.last(m.id).shutting_down) w.detail = "Its host announced a planned shutdown.";
    if (line.former_primary && c.view.leader != 0)
        w.detail =
            fmt::format("The cluster has failed over to {}. {}", c.name(c.view.leader), w.detail);
    if (m.id == c.view.leader && !c.state.paused)
        w.detail += " No other node can be promoted until its lease expires.";
    const bool witness = m.role == node_role::witness;
    w.hint = "Check that host, its network and its repld. ";
    w.hint += line.role == member_role::primary
                  ? "\"replctl cluster explain\" shows whether a failover will follow."
                  : fmt::format("If it is gone for good, run \"replctl {} unregister --node {}\".",
                                witness ? "witness" : "standby", m.name);
    return w;
}

// In a pause nothing starts it.
bool is_left_stopped(const cluster_picture& c, const node_status& s) {
    return c.state.paused && c.state.paused->work == 0 && s.state == node_status::stopped;
}

void warn_of_replication(const cluster_picture& c, const member& m, const node_status& s,
                         warning_list& warnings) {
    const node_id upstream = c.state.find(s.upstream) != nullptr ? s.upstream : c.view.leader;
    const std::string why = s.reason.empty() ? "" : ": " + s.reason;
    diagnostic w{
        .hint = s.advice, .check = cause_id::streaming, .action = s.repair, .node = m.name};
    if (s.state == node_status::fenced) {
        w.check = cause_id::lease;
        w.text = fmt::format("former primary \"{}\" is fenced and read-only{}", m.name, why);
        w.hint = explain_hint;
    } else if (!s.is_running()) {
        w.text = fmt::format("PostgreSQL on \"{}\" is not available ({}){}", m.name, s.state, why);
        if (is_left_stopped(c, s)) {
            // A start on the wrong data would be refused.
            const auto data =
                std::ranges::find(s.troubles, reported_cause(cause_id::data), &diagnostic::check);
            w.hint = data != s.troubles.end() ? data->hint : "";
            w.action = data != s.troubles.end() ? data->action
                                                : api::propose("node service --action start");
        }
    } else if (c.view.leader != 0 && s.awaits_delay() && w.hint.empty()) {
        w.check = cause_id::replay;
        w.text = fmt::format("standby \"{}\" will stream from {} once it has replayed its WAL{}",
                             m.name, c.name(upstream), why);
    } else if (c.view.leader != 0 && !s.streaming) {
        const std::string fact = fmt::format("not streaming from {}", c.name(upstream));
        w.text = fmt::format("standby \"{}\" is {}", m.name,
                             s.reason.starts_with(fact) ? s.reason : fact + why);  // display only
        w.peer = member_name(c.state, upstream).value_or("");
        if (w.hint.empty() && s.replay_paused)
            w.action = api::propose("standby replay resume",
                                    "To let it reach the end of its own WAL", m.name);
        else if (w.hint.empty() &&
                 s.reason.find("could not connect") != std::string::npos)  // outside text
            w.hint = R"(Run "replctl doctor" to see which login fails, and why.)";
        else if (w.hint.empty() && c.state.paused)
            w.action =
                api::propose("node rejoin --dry-run", "To see what it needs in the pause", m.name);
    } else if (s.replay_paused) {
        w.check = cause_id::replay;
        w.text = fmt::format("WAL replay on standby \"{}\" is paused", m.name);
        w.action = api::propose("standby replay resume", "", m.name);
        w.severity = severity_level::warning;  // an operator's choice
    } else {
        return;
    }
    warnings.push_back(std::move(w));
}

bool is_reported(const warning_list& warnings, const std::string& node,
                 const reported_cause& check) {
    return std::ranges::any_of(warnings,
                               [&](const auto& w) { return w.node == node && w.check == check; });
}

void warn_of_member(const cluster_picture& c, const member& m, warning_list& warnings) {
    const node_status& s = c.board.last(m.id);
    if (m.role == node_role::data && m.id != c.view.leader && !m.drained)
        warn_of_replication(c, m, s, warnings);
    const std::string upstream =
        member_name(c.state, s.upstream != 0 ? s.upstream : c.view.leader).value_or("");
    for (const auto* reported : {&s.troubles, &s.notices})
        for (diagnostic each : *reported) {
            each.node = m.name;
            each.text = fmt::format("node \"{}\": {}", m.name, each.text);
            each.peer = each.check == cause_id::daemon ? m.name : upstream;
            if (each.check.empty()) each.check = cause_id::configuration;
            warnings.push_back(std::move(each));
        }
    // A "no" is among the troubles.
    if (const auto path = s.archive && m.id == c.view.leader ? s.archive->verdict : std::nullopt;
        path && path->answer == api::archive_verdict::unknown && !path->hint.empty())
        warnings.push_back(api::diagnose(severity_level::warning, m.name,
                                         cause_id::archive_contents, path->text, path->hint));
    if (const auto defect = defect_of(s); defect && !is_reported(warnings, m.name, defect->check))
        warnings.push_back(
            {.text = fmt::format(R"(node "{}" cannot be primary because {})", m.name, defect->text),
             .hint = defect->hint,
             .check = defect->check,
             .action = defect->action,
             .node = m.name});
    if (s.guard_disabled())  // an operator's choice
        warnings.push_back(api::diagnose(
            severity_level::warning, m.name, cause_id::guard,
            fmt::format("the guard on node \"{}\" is disabled: if repld hangs or is "
                        "killed, PostgreSQL keeps accepting writes after its lease expires",
                        m.name),
            "Set guard.enabled to on in repld.yaml and restart repld on that node."));
}

// From one side, a partition looks the same as the loss of all hosts on the other side.
diagnostic warn_no_majority(const cluster_picture& c, std::size_t reached) {
    std::vector<std::string> lost;
    std::vector<std::string> details;
    std::size_t unexplained = 0;  // voters that may be running
    for (const member& m : c.state.members) {
        if (c.reaches(m.id)) continue;
        lost.push_back(c.name(m.id));
        const bool announced = c.board.last(m.id).shutting_down;
        details.push_back(announced ? fmt::format("{} announced a planned shutdown.", lost.back())
                                    : describe_link_failure(c, m));
        if (!announced && c.state.is_voter(m.id)) ++unexplained;
    }
    diagnostic w{.check = cause_id::voters};
    w.text =
        fmt::format("no quorum: this node, {}, is cut off from {} and reaches only {} of {} voters",
                    c.name(c.self), fmt::join(lost, ", "), reached, c.state.voters.size());
    if (c.board.last(c.self).state == node_status::fenced)
        details.emplace_back("This node was the primary and has been fenced, so it is read-only.");
    else
        details.push_back(fmt::format("State of this node: {}.", c.view.state));
    if (2 * unexplained > c.state.voters.size())
        details.emplace_back("If those nodes are running, one of them may be the primary.");
    w.detail = fmt::to_string(fmt::join(details, " "));
    w.hint =
        "Start those hosts, or fix the network. If they are gone for good, run \"replctl cluster "
        "explain\" for the next step.";
    return w;
}

void warn_of_commits(const std::string& name, const node_status& primary, warning_list& warnings) {
    api::obstacles all = primary.commits.value_or(api::obstacles());
    // This node has yet to hear of its election.
    if (!primary.commits && (!primary.writable || !primary.is_running()))
        all.push_back({.check = cause_id::lease, .hint = explain_hint});
    for (const api::obstacle& each : all) {
        if (is_reported(warnings, name, each.check)) continue;
        diagnostic w{.text = fmt::format(R"(node "{}": {})", name, each.text),
                     .hint = each.hint,
                     .check = each.check,
                     .action = each.action,
                     .node = name};
        // The node makes a trouble of any other obstacle, unless it is brief or may be intended.
        if (each.check != cause_id::lease) {
            w.severity = severity_level::warning;
        } else {
            const bool steady =
                !each.text.empty() && each.cause != api::obstacle_cause::not_writable;
            w.text = fmt::format(R"(node "{}" holds the lease but is not accepting writes{})", name,
                                 steady ? ": " + each.text : "");
            if (!primary.reason.empty()) w.detail = fmt::format("State: {}.", primary.reason);
        }
        warnings.push_back(std::move(w));
    }
}

// For the obstacles that have no warning of their own.
void note_verdicts(const api::member_report& node, std::vector<std::string>& notes) {
    using enum api::obstacle_cause;
    if (node.streaming != true || !node.takeover_obstacles) return;
    for (const api::obstacle& each : *node.takeover_obstacles)
        if (each.cause == priority || each.cause == held_back || each.cause == lag ||
            each.cause == other || (each.cause == needs_restart && !each.partial))
            notes.push_back(
                fmt::format(R"(node "{}" would not take over: {})", node.name, each.text));
}

void warn_of_primary(const cluster_picture& c, api::cluster_report& report) {
    if (report.leader)
        return warn_of_commits(*report.leader, c.board.last(c.view.leader), report.warnings);
    for (const member& m : c.state.members)
        if (still_in_contact_with(c, m.id) != 0) return;
    diagnostic w{"there is no primary: no node holds the lease", explain_hint, cause_id::primary};
    std::vector<std::string> states{fmt::format("{}: {}.", c.name(c.self), c.view.state)};
    for (const api::member_report& node : report.nodes) {
        if (!node.reachable || node.role == member_role::witness || node.reason.empty()) continue;
        // Its own warning has the reason.
        if (node.state != node_status::running) continue;
        (node.id == c.self ? states.front() : states.emplace_back()) =
            fmt::format("\"{}\": {}.", node.name, node.reason);
    }
    w.detail = fmt::to_string(fmt::join(states, " "));
    report.warnings.push_back(std::move(w));
}

// By the operator's choice.
bool is_never_elected(const cluster_picture& c, const member& m) {
    const node_status& s = c.board.last(m.id);
    return m.role != node_role::data || m.priority <= 0 || s.replay_delay_seconds > 0 ||
           has_obstacle(s, api::obstacle_cause::held_back);
}

void warn_of_redundancy(const cluster_picture& c, api::cluster_report& report) {
    const node_status& primary = c.board.last(c.view.leader);
    if (!c.reaches(c.view.leader) || !primary.writable || primary.state == node_status::starting)
        return;
    // A member that has just started may not know the newest value yet.
    if (c.state.leader != c.view.leader || !successors(c.snapshot(), handover::failover).empty())
        return;
    // A standby that is down has a warning of its own.
    diagnostic w = api::diagnose(
        std::nullopt, cause_id::redundancy,
        fmt::format("no standby is available, so there can be no failover if {} fails",
                    c.name(c.view.leader)),
        "Add a standby with \"replctl cluster token\" and \"replctl node join ADDRESS\".");
    for (const member& m : c.state.members) {
        if (m.role != node_role::data || m.id == c.view.leader || is_never_elected(c, m)) continue;
        w.peer = m.name;
        w.hint = "Bring a standby back into service. \"replctl doctor\" checks each one.";
    }
    report.warnings.push_back(std::move(w));
}

void warn_of_placement(const cluster_picture& c, api::cluster_report& report) {
    for (const member& m : c.state.members) {
        if (m.drained)
            report.warnings.push_back(
                {.text = fmt::format("node \"{}\" is drained", m.name),
                 .check = cause_id::drain,
                 .severity = severity_level::warning,
                 .action = api::propose("node undrain " + m.name, "When the maintenance is done"),
                 .node = m.name,
                 .intended = true});
        if (m.no_sync)
            report.notes.push_back(fmt::format("node \"{}\" has synchronous=off", m.name));
        if (m.no_reads) report.notes.push_back(fmt::format("node \"{}\" has reads=off", m.name));
    }
    const bool by_location = c.state.settings.survive == failure_domain::location;
    if (const auto gap = similar_locations(c.state))
        report.warnings.push_back(
            api::diagnose(by_location ? severity_level::critical : severity_level::warning,
                          std::nullopt, cause_id::survive, gap->text, gap->hint));
    for (const placement_gap& gap : placement_gaps(c.state))
        report.warnings.push_back({gap.text, gap.hint, cause_id::survive});
}

void warn_of_mixed_versions(const cluster_picture& c, api::cluster_report& report) {
    std::map<std::string, node_set> by_build;
    for (const member& m : c.state.members) {
        const node_status& s = c.board.last(m.id);
        if (!s.program_version.empty()) by_build[s.build()].insert(m.id);
    }
    if (by_build.size() < 2) return;
    std::vector<std::string> sentences;
    sentences.reserve(by_build.size());
    for (const auto& [build, ids] : by_build)
        sentences.push_back(fmt::format("Version {}: {}.", build, quoted_names(c.state, ids)));
    report.warnings.push_back({.text = "the members run different versions of repld",
                               .hint = "Install the same version of repld on every member.",
                               .check = cause_id::repld_versions,
                               .severity = severity_level::warning,  // normal during an upgrade
                               .detail = fmt::to_string(fmt::join(sentences, " "))});
}

void warn_of_lost_commits(const cluster_picture& c, api::cluster_report& report) {
    const auto lost = unaccepted_loss(c.state);
    if (!lost) return;
    report.warnings.push_back(
        {.text = fmt::format("a failover has lost {}", describe_lost_wal(c.state, *lost)),
         .hint = fmt::format(
             "Copy what you need from a member that has diverged, then run \"{}\" to rewind it.",
             accept_loss_command),
         .check = cause_id::confirmed_wal,
         .detail = "Members that have this WAL are not rewound or cloned meanwhile."});
}

void warn_of_failover_suspended(const cluster_picture& c, api::cluster_report& report) {
    if (c.state.paused && c.state.paused->work != 0) {
        report.warnings.push_back(
            {.text = fmt::format("repld has paused the cluster for an operation: {}",
                                 c.state.paused->reason),
             .hint =
                 "Run \"replctl cluster status --operation\" to see its progress. The cluster "
                 "resumes automatically when it completes; \"replctl cluster abort\" cancels it.",
             .check = cause_id::operation,
             .detail =
                 "Until it ends, the servers may be stopped and automatic failover is disabled."});
    } else if (report.pause) {
        report.warnings.push_back(
            {.text = "the cluster is paused: automatic failover and fencing are disabled",
             .check = cause_id::pause,
             .action = api::propose("cluster resume", "When the maintenance is done")});
    }
    if (c.view.failovers_rest <= duration::zero()) return;
    const auto& limit = c.state.settings.failover_limit;
    report.warnings.push_back(
        {.text = fmt::format(
             "no automatic failover for the next {}: failover_limit ({} within {}) was reached",
             describe_duration(std::chrono::ceil<std::chrono::seconds>(c.view.failovers_rest)),
             limit.count, describe_duration(limit.window)),
         .check = cause_id::failover,
         .action = api::propose("cluster resume --acknowledge", "To allow failovers again now")});
}

// Degraded synchronous mode needs no remedy of its own if repairing a standby would end it.
// Blocked commits do: they are an outage.
void attribute_degradation(const cluster_picture& c, warning_list& warnings) {
    const node_status& primary = c.board.last(c.view.leader);
    const reported_cause synchronous(cause_id::synchronous);
    if (!c.state.sync || c.state.sync->keeps_owners_list || !primary.commits ||
        std::ranges::count(*primary.commits, synchronous, &api::obstacle::check) > 0)
        return;
    unsigned standbys = 0;
    std::string missing;
    for (const member& m : c.state.members) {
        if (m.id == c.view.leader || !m.may_be_synchronous()) continue;
        ++standbys;
        if (missing.empty() && !(c.reaches(m.id) && c.board.last(m.id).streaming)) missing = m.name;
    }
    if (standbys < c.state.settings.synchronous) return;
    for (diagnostic& w : warnings)
        if (w.check == synchronous && w.is_problem() && w.node != missing) w.caused_by = missing;
}

// --- what the operator intends ------------------------------------------------------------------

// Without that node no standby could take over, or too few could confirm commits. One that is
// never elected is missed only if commits block.
bool is_missed(const cluster_picture& c, const member& away) {
    const bool is_candidate = !is_never_elected(c, away);
    if (is_candidate && successors(c.snapshot(), handover::failover).empty()) return true;
    if (!is_candidate && !c.state.settings.strict) return false;
    const auto confirming = std::ranges::count_if(c.state.members, [&](const member& m) {
        return m.may_be_synchronous() && c.reaches(m.id) && c.board.last(m.id).streaming;
    });
    return away.may_be_synchronous() && std::cmp_less(confirming, c.state.settings.synchronous);
}

const char* describe_planned(planned_cause cause) {
    switch (cause) {
        case planned_cause::shutdown: return "it has announced a shutdown or restart";
        case planned_cause::restart: return "a rolling restart is restarting it";
        case planned_cause::switchover: break;
    }
    return "a switchover is in progress";
}

// Lowers the severity of the findings that follow from planned work on that member, or from its
// replay delay.
void excuse_member(const cluster_picture& c, const member& m, api::member_report& line,
                   warning_list& warnings) {
    // The end of the planned work would not bring it back into service.
    if (c.board.awaits_repair(m.id)) return;
    const auto cause = c.board.planned(c.state, m.id, c.now);
    const bool switches =
        cause == planned_cause::switchover || (cause && c.state.switchover && line.reachable);
    const bool delayed = line.reachable && c.board.last(m.id).awaits_delay();
    // Without a successor, a primary that stops takes the writes with it.
    if (cause ? m.id == c.state.leader && !switches : !delayed) return;
    line.planned = cause ? describe_planned(*cause) : "it waits for its replay delay";
    const bool missed = !switches && is_missed(c, m);
    for (diagnostic& w : warnings) {
        using enum api::excuse;
        const api::cause_traits& traits = w.check.traits();
        const bool own = w.node == m.name && !is_daemon_report(w);
        const bool absent = own && traits.is_excused_by(own_absence);
        const bool waits = own && delayed && w.peer.empty() && traits.is_excused_by(replay_delay);
        const bool below = !switches && w.peer == m.name && traits.is_excused_by(upstream_absence);
        const bool leaderless =
            switches && m.id == c.state.leader && traits.is_excused_by(switchover);
        if (!w.is_problem() || !(waits || (cause && (absent || below || leaderless)))) continue;
        w.severity = missed ? severity_level::problem : severity_level::notice;
        w.intended = true;
        w.hint.clear();
        w.action.reset();
        if (!waits)
            w.detail = fmt::format("That is expected for {}: {}.", c.name(m.id), line.planned);
        if (missed)
            w.detail +=
                fmt::format("{}Meanwhile no other standby can take over or confirm commits.",
                            w.detail.empty() ? "" : " ");
    }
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
             .waits_until = one.until.empty() ? "its checks are complete" : one.until});
    return summary;
}

api::cluster_report describe_cluster(const status_board& board, const cluster_state& state,
                                     const node_view& view, node_id self, boot_time now,
                                     const std::vector<net::link_status>& links) {
    const cluster_picture c{board, state, view, self, now, links};
    api::cluster_report report{summarize(board, state, view, self, now)};
    report.source = member_name(state, self).value_or("");
    report.version = state.version;
    if (state.settings.synchronous > 0)
        report.synchronous = describe_synchronous(state, board.last(state.leader));
    std::size_t reached = 0;
    for (const member& m : state.members) {
        const api::member_report& line = report.nodes.emplace_back(describe_member(c, m));
        if (line.voter && line.reachable) ++reached;
        if (line.reachable)
            warn_of_member(c, m, report.warnings);
        else
            report.warnings.push_back(warn_unreachable(c, m, line));
        if (const std::string& why = board.last(m.id).why_fitness_unknown;
            line.reachable && !why.empty())
            report.notes.push_back(
                fmt::format("it is unknown whether \"{}\" is fit to take over: {}", m.name, why));
        note_verdicts(line, report.notes);
        if (!line.voter)
            report.notes.push_back(fmt::format(
                "node \"{}\" is a spare: it does not vote, which keeps the number of voters odd{}",
                m.name,
                state.settings.survive == failure_domain::location
                    ? " and balanced between locations"
                    : ""));
    }
    warn_of_primary(c, report);
    attribute_degradation(c, report.warnings);
    warn_of_redundancy(c, report);
    warn_of_placement(c, report);
    warn_of_lost_commits(c, report);
    warn_of_failover_suspended(c, report);
    warn_of_mixed_versions(c, report);
    const std::size_t voters = state.voters.size();
    if (2 * reached <= voters) {
        report.warnings.push_back(warn_no_majority(c, reached));
    } else if (reached < voters && reached == voters / 2 + 1) {
        // In a pause the primary needs no majority.
        report.notes.emplace_back(report.leader && !state.paused
                                      ? "losing one more voter would stop the primary"
                                      : "losing one more voter would leave no majority");
        report.warnings.push_back(api::diagnose(severity_level::warning, std::nullopt,
                                                cause_id::voters, report.notes.back()));
    }
    for (std::size_t i = 0; i < state.members.size(); ++i)
        excuse_member(c, state.members[i], report.nodes[i], report.warnings);
    for (diagnostic& w : report.warnings)
        if (w.action) add_advice(w, c.snapshot(), w.node.value_or(""));

    // A lost host comes first: the warnings that remain beside it often result from it.
    std::stable_partition(report.warnings.begin(), report.warnings.end(),
                          [](const auto& w) { return w.check == cause_id::daemon; });

    const node_status* primary = board.find(view.leader);
    // The leader's own report counts: a node that has just started knows of no lease.
    const bool is_leader = view.leader == self;
    const bool has_quorum =
        is_leader ? view.has_quorum : primary != nullptr && primary->leads && primary->has_quorum;
    std::int64_t lease_left_ms = view.lease_left / std::chrono::milliseconds(1);
    if (lease_left_ms == 0 && primary != nullptr) lease_left_ms = primary->lease_left_ms;
    // A node that has just been elected waits for its first lease. It has not lost one.
    const bool awaits_lease =
        is_leader && !has_quorum && !view.writable && !c.state.paused && lease_left_ms == 0;
    report.quorum = {voters,
                     is_leader && !awaits_lease ? std::min(view.reached, reached) : reached,
                     report.leader && has_quorum,
                     awaits_lease ? std::nullopt : report.leader,
                     lease_left_ms,
                     view.state};
    return report;
}

}  // namespace repld
