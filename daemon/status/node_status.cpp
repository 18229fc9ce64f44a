#include "status/node_status.hpp"

#include <unistd.h>

#include "platform/boottime.hpp"
#include "poolers/pooler_checks.hpp"
#include "runtime/node_parts.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

// The state of the server, as one word for tables.
std::string server_word(const postgres::observation& o, const std::string& doing) {
    return doing.empty() ? server_word(o.core.state) : doing;
}

json waiting_operations(const node_parts& here) {
    if (here.state() == nullptr) return json::array();
    if (!here.leads()) return describe_waiting(*here.state(), here.board.find(here.leader()));
    const node_status own = own_status(here);
    return describe_waiting(*here.state(), &own);
}

}  // namespace

node_status own_status(const node_parts& here) {
    const node& core = here.core.core();
    const node_view v = core.view();
    node_status s;
    s.id = here.config.node.id;
    s.term = v.promised.term;
    s.leader = v.leader;
    s.program_version = here.process.program_version;
    s.leads = core.is_leader();
    if (here.archive) s.archived_history = here.archive->known();
    if (here.server) s.guard = here.guard ? here.guard->trouble() : "off";
    s.troubles = here.troubles();
    s.shutting_down = here.host_shuts_down;
    s.few_rounds = here.shared != nullptr;
    s.poolers = pooler_policy(here.config.poolers);
    if (here.proofs.certificate()) {
        s.certificate = here.proofs.certificate()->shown.fingerprint();
        s.certificate_begin = here.proofs.certificate()->shown.begin_time();
    }
    if (s.leads) {
        s.has_quorum = v.has_quorum;
        s.voters = v.voters;
        s.reached = v.reached;
        s.lease_left_ms = v.lease_left / std::chrono::milliseconds(1);
        s.writable = v.writable;
        s.paused_ms = v.paused_for / std::chrono::milliseconds(1);
        s.waiting = here.asked.waiting();
    }
    if (!here.server) {
        s.role = "witness";
        s.state = "running";
        if (v.leader == 0) s.reason = v.state;
        return s;
    }
    const postgres::observation& o = here.server->last();
    s.role = s.leads ? "primary" : "standby";
    s.state = here.joining.under_way() ? here.joining.step() : server_word(o, here.server->doing());
    s.upstream = o.core.upstream == UINT32_MAX ? 0 : o.core.upstream;
    s.streaming = o.core.streaming;
    s.server_version = o.server_version;
    s.timeline = o.core.position ? o.core.position->timeline : o.timeline;
    if (o.core.state == server_state::primary) {
        s.receive = o.wal_end;
        s.replay = o.wal_end;
    } else if (o.core.state == server_state::standby) {
        s.receive = o.wal_end;
        s.replay = o.replay;
        s.replay_age_seconds = o.last_replay_age_seconds;
        const bool caught_up = s.streaming && o.replay >= o.wal_end;
        s.lag_seconds = caught_up ? 0.0 : o.last_replay_age_seconds.value_or(0.0);
    }
    // A standby that streams from its wished upstream needs no reason. Every other state gets one.
    if (!s.leads && s.streaming) s.reason = v.upstream_reason;
    if (s.leads && !s.writable) s.reason = v.state;
    if (!s.leads && !s.streaming) {
        const node_id from = v.upstream != 0 ? v.upstream : v.leader;
        s.reason = v.follows ? "does not stream from " + here.quoted_name(from) + " yet" : v.state;
        if (!v.upstream_reason.empty()) s.reason += "; " + v.upstream_reason;
        if (!o.core.reason.empty()) s.reason += (s.reason.empty() ? "" : "; ") + o.core.reason;
        if (!here.server->waits_for().empty()) s.reason += "; it " + here.server->waits_for();
        if (v.leader == 0 && s.state == "running") s.state = "fenced";
        if (v.leader == 0 && !v.why_not_candidate.empty() &&
            s.reason.find(v.why_not_candidate) == std::string::npos)
            s.reason += "; no candidate: " + v.why_not_candidate;
    }
    return s;
}

json show_response(const node_parts& here) {
    const cluster_state* s = here.state();
    if (s == nullptr) {
        if (!here.core.core().durable().in_cluster()) return refuse(here.not_in_a_cluster());
        return refuse({errc::refused, "this node has not heard of the cluster's state yet"});
    }
    status_board board = here.board;
    board.put(own_status(here), platform::boot_now());
    auto shown = board.show(*s, here.core.core().view(), here.config.node.id, platform::boot_now());
    // A removed node has lost its links, and that says nothing about the other nodes.
    if (s->find(here.config.node.id) == nullptr)
        shown.body["warnings"] = json::array(
            {{{"text", "this node is not a member of the cluster any more"},
              {"hint", std::string("Its answer may be old; ask another node. \"replctl ") +
                           (here.server ? "node" : "witness") + " join\" brings it back."}}});
    return answer(std::move(shown.body), shown.problems ? 25 : 0);
}

json daemon_status(const node_parts& here) {
    const node& core = here.core.core();
    const durable_state& d = core.durable();
    const node_view v = core.view();
    const boot_time now = platform::boot_now();
    const auto name = [&](node_id id) -> json {
        const member* m = here.state() ? here.state()->find(id) : nullptr;
        return m != nullptr ? json(m->name) : json(nullptr);
    };
    json out = {
        {"node", here.config.node.name},
        {"id", here.config.node.id},
        {"role", here.server ? "data" : "witness"},
        {"pid", getpid()},
        {"version", here.process.program_version},
        {"uptime_seconds", seconds(now - here.process.started)},
        {"state", here.joining.under_way() ? "joining: " + here.joining.step() : v.role},
        {"reason", v.state},
        {"cluster", d.cluster.empty() ? json(nullptr) : json(d.cluster)},
        {"term", d.promise.to.term},
        {"promised", to_string(d.promise.to)},
        {"leader", name(v.leader)},
        {"lease",
         {{"holder", name(v.leader)}, {"left_ms", v.lease_left / std::chrono::milliseconds(1)}}},
        {"why_not_candidate", v.why_not_candidate},
        {"generation", d.generation},
        {"paused", here.state() != nullptr && here.state()->paused.has_value()}};
    out["operation"] = here.state() != nullptr ? describe_operation(*here.state()) : json(nullptr);
    out["waiting_operations"] = waiting_operations(here);
    if (here.state() != nullptr && here.state()->paused) {
        const node_status* of_leader = v.leader != 0 ? here.board.find(v.leader) : nullptr;
        const duration since =
            paused_since(v, core.is_leader(), of_leader, here.board.age(v.leader, now));
        out["pause"] = describe_pause(*here.state()->paused, since);
    }
    if (here.server) {
        const postgres::observation& o = here.server->last();
        json pg = {
            {"state", server_word(o, here.server->doing())},
            {"pid", o.postmaster != 0 ? json(o.postmaster) : json(nullptr)},
            {"version", o.server_version},
            {"in_recovery", o.in_recovery},
            {"timeline", o.timeline},
            {"lsn", o.wal_end.valid() ? json(to_string(o.wal_end)) : json(nullptr)},
            {"position", o.core.position ? json(to_string(*o.core.position)) : json(nullptr)},
            {"reason", o.core.position ? o.core.reason : o.core.position_unknown},
            {"streaming", o.core.streaming},
            {"upstream_answers", here.upstream.answers()}};
        out["postgres"] = std::move(pg);
        out["guard"] = here.guard ? here.guard->describe(now) : json{{"enabled", false}};
    }
    out["http"] = here.http.describe();
    json peers = json::array();
    for (const auto& link : here.mesh.links()) {
        json peer = {{"id", link.peer},
                     {"name", name(link.peer)},
                     {"connected", link.up},
                     {"address", link.address},
                     {"failure", link.last_failure}};
        peer["age_seconds"] = link.up ? json(seconds(link.received_age)) : json(nullptr);
        peers.push_back(std::move(peer));
    }
    out["peers"] = std::move(peers);
    json decisions = json::array();
    for (auto it = here.notes.decisions().rbegin();
         it != here.notes.decisions().rend() && decisions.size() < 20; ++it)
        decisions.push_back({{"age_seconds", seconds(now - it->at)}, {"text", it->what.text}});
    out["decisions"] = std::move(decisions);
    out["disk"] = v.state_written ? "ok" : "cannot be written";
    return out;
}

}  // namespace repld
