// The view of a node for people.
#include "core/node.hpp"

namespace repld {

node_view node::view() const {
    node_view v;
    v.promised = durable().promise.to;
    v.state_written = out_.disk_ok();
    if (state() != nullptr) {
        v.voters = state()->voters.size();
        v.failovers_lately = standing_.failovers_lately();
        v.failovers_rest = standing_.failovers_rest();
    }
    const std::string& told = postgres_.explanation();
    const std::string note = told.empty() ? std::string() : "; " + told;
    if (!durable().in_cluster() || durable().has_left() || identity_.is_copy()) {
        v.role = "idle";
        if (!durable().in_cluster())
            v.state = "not in a cluster yet" + note;
        else if (durable().has_left())
            v.state = "has left cluster \"" + durable().cluster + "\"" + note;
        else
            v.state = "its state directory comes from another machine";
        return v;
    }
    if (standing_.leads()) {
        leader_.show(v);
        return v;
    }
    v.role = standing_.stands() ? "candidate" : "follower";
    if (voter_.lease_granted()) {
        v.leader = voter_.lease()->to.node;
        v.lease_left = voter_.lease()->until - out_.now();
        v.has_quorum = true;
    }
    if (v.leader == 0 && others_.leader_claims()) v.leader = others_.claims();
    const std::optional<contact>& followed = others_.leader();
    v.writable = followed && v.leader == followed->leader && followed->report.writable;
    if (config_.role == node_role::data) {
        if (const auto why = eligibility_.why_not_candidate()) v.why_not_candidate = *why;
        keeper_.show(v);
    }
    v.follows = v.leader != 0 && voter_.lease_granted() && out_.disk_ok() && !durable().went_back &&
                note.empty();
    v.state = state_text(v) + note;
    return v;
}

// The sentence for a node that does not lead.
std::string node::state_text(const node_view& v) const {
    if (durable().other_era) return describe_other_era(durable());
    if (durable().went_back) return "its state went back; does not vote yet";
    if (!out_.disk_ok()) return "its state directory cannot be written; does not vote";
    if (v.leader != 0 && !voter_.lease_granted())
        return "was started lately; waits before it answers " + durable().name_of(v.leader);
    if (v.leader != 0) return "follows " + durable().name_of(v.leader);
    if (!standing_.reason().empty()) return standing_.reason();
    return "no leader known";
}

node_report node::report() const {
    node_report r;
    r.accepted = durable().accepted;
    r.other_era = durable().other_era;
    r.other_era_answers = others_.later_era_answers();
    r.written = durable().written;
    r.lease_runs = standing_.leads() || voter_.lease_granted() || others_.leader_claims();
    r.went_back = durable().went_back;
    if (r.accepted) r.pause_overridden = others_.overrides_pause();
    if (identity_.is_copy())
        r.cannot_vote = "its state directory comes from another machine";
    else if (!out_.disk_ok())
        r.cannot_vote = "its state directory cannot be written";
    else
        r.cannot_vote = voter_.refuse_server().value_or("");
    if (config_.role != node_role::data) return r;
    const server_observation& seen = postgres_.seen();
    if (seen.state == server_state::standby && !postgres_.strayed()) r.position = seen.position;
    r.ancestors = seen.ancestors;
    r.leads_without_primary =
        standing_.leads() && reign_.is_unenforced() && rounds_.sent_value().paused->work == 0 &&
        (seen.state == server_state::stopped || seen.state == server_state::standby);
    r.settled = postgres_.own_worth();
    r.holds_nothing = postgres_.holds_nothing();
    r.unsure = postgres_.is_unsure();
    r.why_not_candidate = eligibility_.why_not_candidate().value_or("");
    return r;
}

start_verdict node::may_start(boot_time now) const {
    const auto no = [](std::string why) { return start_verdict{false, std::move(why), {}}; };
    if (!durable().in_cluster()) return no("this node is not in a cluster yet");
    if (identity_.is_copy())
        return no("the state directory of this node comes from another machine");
    if (leaving_.is_ending()) return no("the daemon of this node is ending");
    if (!standing_.leads()) return no("this node does not hold the lease: " + view().state);
    return leader_.may_start(now);
}

}  // namespace repld
