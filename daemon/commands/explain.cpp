// `cluster explain` (P6): every node tells in sentences its role, the reason for it, and the events
// that it waits for. From these follow the obstacles of the whole cluster.
#include "checks/server_disks.hpp"
#include "commands/remedies.hpp"
#include "commands/table.hpp"
#include "core/units.hpp"
#include "platform/boottime.hpp"
#include "protocol/state_codec.hpp"
#include "runtime/node_parts.hpp"
#include "status/operations.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

// Below the limit of the node that asks.
constexpr duration disks_limit = std::chrono::milliseconds(300);
constexpr std::size_t decisions_told = 8;

std::string span(duration d) {
    if (d < std::chrono::seconds(1)) return "less than a second";
    return format_duration(std::chrono::floor<std::chrono::seconds>(d));
}

std::string evidence_of(const note& n) {
    std::string text;
    for (const auto& [key, value] : n.evidence)
        text += (text.empty() ? "" : "; ") + key + ": " + value;
    return text.empty() ? text : " (" + text + ")";
}

std::string explain_server(const node_parts& here) {
    const postgres::observation& o = here.server->last();
    std::string server = "Its PostgreSQL ";
    if (!here.server->doing().empty())
        server += "is " + here.server->doing();
    else if (o.core.state == server_state::primary)
        server += "is a primary on timeline " + std::to_string(o.timeline);
    else if (o.core.state == server_state::standby)
        server += o.core.streaming ? "streams from " + here.quoted_name(o.core.upstream)
                                   : std::string("is a standby that does not stream");
    else
        server += "does not run, or does not answer";
    if (o.core.position)
        server += "; its WAL ends at " + to_string(*o.core.position);
    else if (!o.core.position_unknown.empty())
        server += "; where its WAL ends is not known: " + o.core.position_unknown;
    if (!o.core.reason.empty()) server += "; " + o.core.reason;
    return server + ".";
}

task<std::vector<std::string>> explain_disks(node_parts& here) {
    if (!here.server) co_return std::vector<std::string>();
    const auto disks = co_await ask_for_server_disks(
        here.rooms, here.config.postgres->data_directory, disks_limit);
    co_return explain_full_disks(disks, here.leads());
}

// This node's state, as sentences for people and members for programs.
json own_explanation(const node_parts& here, const std::vector<std::string>& of_disks) {
    const node& core = here.core.core();
    const node_view v = core.view();
    const boot_time now = platform::boot_now();
    json lines = json::array();
    const cluster_state* s = here.state();
    if (core.is_leader()) {
        lines.push_back(
            "It holds the lease of ballot " + to_string(v.promised) + " since " +
            span(v.leading_for) + "; " + std::to_string(v.reached) + " of " +
            std::to_string(v.voters) + " voters answer its heartbeats, and " +
            format_duration(std::chrono::floor<std::chrono::milliseconds>(v.lease_left)) +
            " of the lease are left.");
        if (!v.writable) lines.push_back("It is not writable yet: " + v.state + ".");
        for (const char* word : {"cluster_created", "took_over", "elected", "promoted"})
            if (const auto it = here.notes.reign().find(word); it != here.notes.reign().end())
                lines.push_back(span(now - it->second.at) + " ago: " + it->second.what.text +
                                evidence_of(it->second.what) + ".");
    } else if (v.leader != 0) {
        lines.push_back("It follows " + here.quoted_name(v.leader) + "; it has promised ballot " +
                        to_string(v.promised) + ".");
    } else {
        lines.push_back("It knows of no leader (" + v.state + "); it has promised ballot " +
                        (v.promised.none() ? std::string("nobody") : to_string(v.promised)) + ".");
    }
    if (here.server) {
        lines.push_back(explain_server(here));
        for (const std::string& line : of_disks) lines.push_back(line);
        if (const node_id wished = s != nullptr ? wished_upstream(*s, here.config.node.id) : 0;
            wished != 0 && !core.is_leader())
            lines.push_back("It is to stream from " + here.quoted_name(wished) +
                            " while that serves" +
                            (v.upstream_reason.empty() ? "" : "; " + v.upstream_reason) + ".");
        if (!core.is_leader() && !v.why_not_candidate.empty())
            lines.push_back("It would not stand for election now: " + v.why_not_candidate + ".");
    }
    if (s != nullptr && v.failovers_lately > 0)
        lines.push_back("It has seen " + std::to_string(v.failovers_lately) +
                        " failover(s) within " +
                        format_duration(s->settings.failover_limit.window) + ".");
    json decisions = json::array();
    for (auto it = here.notes.decisions().rbegin();
         it != here.notes.decisions().rend() && decisions.size() < decisions_told; ++it)
        decisions.push_back({{"age_seconds", seconds(now - it->at)},
                             {"event", it->what.name},
                             {"text", it->what.text + evidence_of(it->what)}});
    return {{"name", here.config.node.name},
            {"id", here.config.node.id},
            {"reachable", true},
            {"leads", core.is_leader()},
            {"writable", v.writable},
            {"term", v.promised.term},
            {"why_not_candidate", v.why_not_candidate},
            {"sentences", std::move(lines)},
            {"decisions", std::move(decisions)}};
}

// `s`: the newest value, which this node may have missed. `told`: of every node that answered, this
// one included.
json cluster_sentences(const node_parts& here, const cluster_state& s,
                       const std::map<node_id, json>& told) {
    json lines = json::array();
    node_id leads = 0;
    for (const auto& [id, node] : told)
        if (node.value("leads", false)) leads = id;
    if (leads != 0) {
        lines.push_back(here.quoted_name(leads) + " leads" +
                        (told.at(leads).value("writable", false) ? " and is writable."
                                                                 : ", and is not writable yet."));
    } else {
        lines.push_back("No node that answers leads: there is no primary.");
        for (const auto& [id, node] : told) {
            const auto why = node.value("why_not_candidate", std::string());
            if (!why.empty())
                lines.push_back(here.quoted_name(id) + " does not stand: " + why + ".");
        }
    }
    const auto reached = [&told](const voter_set& voters) {
        std::size_t count = 0;
        for (const node_id id : voters) count += told.contains(id) ? 1 : 0;
        return count;
    };
    const std::size_t all = s.voters.size();
    const std::size_t needed = all / 2 + 1;
    std::string line = std::to_string(reached(s.voters)) + " of " + std::to_string(all) +
                       " voters answer this node; " + std::to_string(needed) + " are needed";
    std::string silent;
    for (const member& m : s.members)
        if (!told.contains(m.id)) silent += (silent.empty() ? "" : ", ") + here.quoted_name(m.id);
    if (!silent.empty()) line += "; no answer from " + silent;
    lines.push_back(line + ".");
    for (const member& m : s.members)
        if (leads == 0 && !s.is_voter(m.id))
            lines.push_back(quoted_name(&s, m.id) + " has no vote.");
    if (const auto moved = here.peers.unrecorded_address())
        lines.push_back(moved->text + ". " + moved->hint);
    if (leads == 0 && reached(s.voters) < needed)
        lines.push_back("What is missing for an election: " +
                        std::to_string(needed - reached(s.voters)) + " more voter(s).");
    if (s.next_voters) lines.push_back("A change of the voters is under way.");
    if (s.paused)
        lines.push_back("It is paused" + describe_pause(*s.paused, {})["text"].get<std::string>() +
                        ": nobody is elected before \"replctl cluster resume\".");
    if (s.settings.failover == failover_mode::manual)
        lines.push_back("failover is manual: a person promotes.");
    const json running = describe_operation(s);
    if (s.planned && !s.switchover)
        lines.push_back("A switchover to \"" + running["to"].get<std::string>() +
                        "\" is planned by " + s.planned->by +
                        "; \"replctl cluster status\" says for when.");
    else if (running.is_object())
        lines.push_back("A switchover from \"" + running["from"].get<std::string>() + "\" to \"" +
                        running["to"].get<std::string>() + "\" is under way (" +
                        running["phase"].get<std::string>() + ").");
    if (s.sync) {
        std::string names;
        for (const node_id id : s.sync->members)
            names += (names.empty() ? "" : ", ") + here.quoted_name(id);
        if (s.sync->slack() == 0)
            lines.push_back("Synchronous, but only " + here.quoted_name(s.leader) +
                            " is certain to have every acknowledged commit.");
        else
            lines.push_back(
                "Synchronous: every acknowledged commit is on " + std::to_string(s.sync->slack()) +
                " standby(s) beside the primary, of " + names + "; " +
                std::to_string(s.sync->quorum) + " of these must agree to a new primary.");
    }
    return lines;
}

}  // namespace

task<json> api_explain(node_parts& here, command_call) {
    const std::vector<std::string> of_disks = co_await explain_disks(here);
    survey found = co_await survey_members(here);
    std::map<node_id, json>& told = found.explanations;
    told[here.config.node.id] = own_explanation(here, of_disks);
    const std::vector<member> members = here.state()->members;
    json nodes = json::array();
    for (const member& m : members) {
        if (const auto it = told.find(m.id); it != told.end()) {
            nodes.push_back(it->second);
            continue;
        }
        std::string why = "It does not answer this node.";
        for (const auto& link : here.mesh.links())
            if (link.peer == m.id && !link.last_failure.empty())
                why = "It cannot be reached: " + link.last_failure + ".";
        json silent = {{"name", m.name},
                       {"id", m.id},
                       {"reachable", false},
                       {"sentences", json::array({why})},
                       {"decisions", json::array()}};
        nodes.push_back(std::move(silent));
    }
    const remedy advised = recommend(here.config.node.id, found.reports);
    json sentences = cluster_sentences(here, advised.newest->value, told);
    for (std::string& line : describe(advised, found.reports)) sentences.push_back(std::move(line));
    json result = {{"cluster", here.state()->cluster},
                   {"source", here.config.node.name},
                   {"sentences", std::move(sentences)},
                   {"recommendation", encode(advised, found.reports)},
                   {"nodes", std::move(nodes)}};
    co_return answer(std::move(result));
}

task<json> api_node_explanation(node_parts& here, command_call) {
    const std::vector<std::string> of_disks = co_await explain_disks(here);
    json own = own_explanation(here, of_disks);
    own["report"] = protocol::encode(here.core.core().report());
    co_return answer(std::move(own));
}

}  // namespace repld
