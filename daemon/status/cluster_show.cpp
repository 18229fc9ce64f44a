// `replctl cluster show`: the nodes, and the warnings that a person should read.
#include "core/units.hpp"
#include "core/upstream.hpp"
#include "logging/redact.hpp"
#include "status/operations.hpp"
#include "status/status_board.hpp"
#include "status/told_values.hpp"

namespace repld {

using json = nlohmann::json;

namespace {

// One node of `cluster show`. `status` is nothing for a node that was never heard of.
json node_line(const cluster_state& state, const member& m, const node_status* status, duration age,
               bool reachable, node_id leader, const node_status* primary) {
    const bool known = status != nullptr;
    const node_status blank;
    const node_status& s = known ? *status : blank;
    const bool voter = state.is_voter(m.id);
    json line;
    line["id"] = m.id;
    line["name"] = m.name;
    line["role"] = m.role == node_role::witness ? "witness"
                   : s.writable && reachable    ? "primary"
                   : m.id == leader             ? "primary"
                                                : "standby";
    line["state"] = reachable ? s.state : "unreachable";
    line["reachable"] = reachable;
    line["reason"] =
        reachable ? s.reason
        : known ? "last heard of " + std::to_string(static_cast<long long>(seconds(age))) + " s ago"
                : "never heard of";
    const member* upstream = s.upstream != 0 ? state.find(s.upstream) : nullptr;
    line["upstream"] = upstream != nullptr && m.id != leader ? json(upstream->name) : json(nullptr);
    const member* wished = state.find(wished_upstream(state, m.id));
    line["upstream_wished"] = wished != nullptr ? json(wished->name) : json(nullptr);
    line["timeline"] = s.timeline != 0 ? json(s.timeline) : json(nullptr);
    line["receive_lsn"] = s.receive.valid() ? json(to_string(s.receive)) : json(nullptr);
    line["replay_lsn"] = s.replay.valid() ? json(to_string(s.replay)) : json(nullptr);
    const bool has_lag = m.role == node_role::data && known && s.replay.valid();
    line["lag_bytes"] = has_lag ? json(lag_of(s, primary)) : json(nullptr);
    line["lag_seconds"] = has_lag ? json(rounded(s.lag_seconds, 0.001)) : json(nullptr);
    line["location"] = m.location;
    line["priority"] = m.priority;
    line["voter"] = voter;
    line["last_seen_seconds"] = known ? json(rounded(seconds(age), 0.001)) : json(nullptr);
    line["age_seconds"] = line["last_seen_seconds"];
    // Earlier versions put the password of a client key into the agreed value.
    line["conninfo"] = m.conninfo.empty() ? json(nullptr) : json(logging::redact(m.conninfo));
    line["address"] = m.address;
    line["streaming"] = reachable && s.streaming;
    return line;
}

std::string no_primary_hint(const node_view& view) {
    const char* const next = "Run \"replctl cluster explain\" for the next step.";
    if (view.why_not_candidate.empty()) return next;
    return "This node is no candidate: " + view.why_not_candidate + ". " + next;
}

// `check` is the name under which `doctor` tells the same.
json warning_of(const member* m, const char* check, std::string text, std::string hint) {
    return {{"node", m != nullptr ? json(m->name) : json()},
            {"check", check},
            {"text", std::move(text)},
            {"hint", std::move(hint)}};
}

void tell_of_host(const member& m, const node_status& s, json& warnings, bool& problems) {
    for (const host_trouble& t : s.troubles) {
        const char* check = t.check.empty() ? "configuration" : t.check.c_str();
        warnings.push_back(warning_of(&m, check, "node \"" + m.name + "\": " + t.text, t.hint));
    }
    problems = problems || !s.troubles.empty();
    if (s.guard.empty()) return;
    // A person has switched it off. That deserves a warning, but is no problem for exit code 25.
    if (s.guard == "off") {
        warnings.push_back(
            warning_of(&m, "guard",
                       "the guard of node \"" + m.name +
                           "\" is switched off: when its repld hangs or is killed, nothing keeps "
                           "its PostgreSQL from accepting writes after its lease",
                       "Set guard.enabled to on in repld.yaml and restart repld there."));
        warnings.back()["advisory"] = true;
        return;
    }
    warnings.push_back(warning_of(
        &m, "guard", "node \"" + m.name + "\" has no guard, and no lease without one: " + s.guard,
        "See \"replctl daemon status\" and the log of repld there."));
    problems = true;
}

// Why this standby could not take over; empty: it could.
std::string why_of_no_use(const member& m, const node_status& s, node_id leader) {
    const std::string why = s.reason.empty() ? "" : ": " + s.reason;
    if (s.state != "running") return "node \"" + m.name + "\" is " + s.state + why;
    if (leader != 0 && !s.streaming) return "node \"" + m.name + "\" does not stream" + why;
    return {};
}

constexpr const char* acknowledge = "\"replctl cluster resume --acknowledge\" allows it at once.";

std::string no_failover_for(duration rest, const failover_limit_setting& limit) {
    return "no automatic failover for the next " +
           format_duration(std::chrono::ceil<std::chrono::seconds>(rest)) + ": there were " +
           std::to_string(limit.count) + " within " + format_duration(limit.window) +
           " (failover_limit)";
}

}  // namespace

status_board::shown status_board::show(const cluster_state& state, const node_view& view,
                                       node_id self, boot_time now) const {
    shown out;
    json warnings = json::array();
    json notes = json::array();
    const auto warn = [&](const member* m, const char* check, std::string text, std::string hint) {
        warnings.push_back(warning_of(m, check, std::move(text), std::move(hint)));
        out.problems = true;
    };
    const duration limit = silence_limit(state);
    const node_id leader = view.leader;
    const node_status* primary = leader != 0 ? find(leader) : nullptr;
    json nodes = json::array();
    std::size_t reachable_voters = 0;
    for (const member& m : state.members) {
        const auto it = rows_.find(m.id);
        const bool known = it != rows_.end();
        const duration age = known ? now - *heard_at(m.id) : duration::max();
        const bool reachable = known && age <= limit;
        const node_status blank;
        const node_status& s = known ? it->second.status : blank;
        const bool voter = state.is_voter(m.id);
        if (voter && reachable) ++reachable_voters;
        json line = node_line(state, m, known ? &it->second.status : nullptr, age, reachable,
                              leader, primary);
        nodes.push_back(std::move(line));
        if (!reachable) {
            warn(&m, "daemon",
                 "node \"" + m.name + "\" (id " + std::to_string(m.id) + ") is not reachable",
                 "Check that its host and its repld are up and that " + m.address +
                     " can be reached.");
        } else if (m.role == node_role::data && m.id != leader) {
            if (auto text = why_of_no_use(m, s, leader); !text.empty())
                warn(&m, "streaming", std::move(text), "");
        }
        if (reachable) tell_of_host(m, s, warnings, out.problems);
        if (!voter)
            notes.push_back(
                "node \"" + m.name +
                "\" is a spare: it does not vote, so that the number of voters stays odd");
    }
    const member* leading = leader != 0 ? state.find(leader) : nullptr;
    const bool leader_here = leader == self;
    // The leader's own report of its lease counts: a node that was started lately knows of no
    // lease.
    const bool quorum = leader_here ? view.has_quorum
                                    : (primary != nullptr && primary->leads && primary->has_quorum);
    if (leading == nullptr) {
        warn(nullptr, "primary",
             "no node holds the lease" + (view.state.empty() ? std::string() : ": " + view.state),
             no_primary_hint(view));
    } else if (primary == nullptr || !primary->writable) {
        warn(leading, "lease",
             "node \"" + leading->name + "\" holds the lease and is not writable yet", "");
    }
    if (state.paused) {
        const duration since = paused_since(view, leader_here, primary, age(leader, now));
        out.body["pause"] = describe_pause(*state.paused, since);
        warn(nullptr, "pause",
             "the cluster is paused" + out.body["pause"]["text"].get<std::string>() +
                 ": no automatic failover, and no lease is enforced",
             "End it with \"replctl cluster resume\".");
    }
    if (view.failovers_rest > duration::zero())
        warn(nullptr, "failover",
             no_failover_for(view.failovers_rest, state.settings.failover_limit), acknowledge);
    const auto reached = leader_here ? std::min(view.reached, reachable_voters) : reachable_voters;
    if (2 * reachable_voters <= state.voters.size())
        warn(nullptr, "voters",
             "only " + std::to_string(reachable_voters) + " of " +
                 std::to_string(state.voters.size()) +
                 " voters can be reached: there is no majority, so no node may be writable",
             "Bring back one of the nodes that are not reachable.");
    else if (reachable_voters < state.voters.size() &&
             reachable_voters == state.voters.size() / 2 + 1)
        notes.push_back("the loss of one more voter stops the primary");
    out.body["cluster"] = state.cluster;
    out.body["term"] = view.promised.term;
    out.body["leader"] = leading != nullptr ? json(leading->name) : json(nullptr);
    std::int64_t lease_left_ms = view.lease_left / std::chrono::milliseconds(1);
    if (lease_left_ms == 0 && primary != nullptr) lease_left_ms = primary->lease_left_ms;
    out.body["quorum"] = {{"voters", state.voters.size()},
                          {"reached", reached},
                          {"has_quorum", leading != nullptr && quorum},
                          {"holder", leading != nullptr ? json(leading->name) : json(nullptr)},
                          {"lease_left_ms", lease_left_ms},
                          {"state", view.state}};
    out.body["paused"] = state.paused.has_value();
    out.body["operation"] = describe_operation(state);
    out.body["waiting_operations"] = describe_waiting(state, primary);
    out.body["nodes"] = std::move(nodes);
    out.body["warnings"] = std::move(warnings);
    out.body["notes"] = std::move(notes);
    const member* me = state.find(self);
    out.body["source"] = me != nullptr ? me->name : "";
    out.body["version"] = state.version;
    return out;
}

}  // namespace repld
