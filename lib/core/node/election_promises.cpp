// Counts promises: a majority (R5), q members of S (R20), and the nodes that may hold WAL which
// this one lacks. Data that may have gone back are a special case (R24, R25). If all members of S
// must promise, S guarantees only the leader's data: commits since the others left S, or fell
// behind, are certain there alone. After a restore of that whole host, data and state, no node
// holds them for certain, and a standby outside of S may have more than S has left. So every data
// node is asked, and the candidate first catches up with a node that is ahead (R16).
#include <algorithm>

#include "core/node/election.hpp"
#include "core/promises.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

// Older ones are forgotten: a directory that stands there is cloned, not rewound.
constexpr std::ptrdiff_t timelines_max = 64;

struct backing {
    ballot_answer says = ballot_answer::none;
    bool unsure = false;  // its data went back, or may have
    wal_position counts{};
};

}  // namespace

std::string unsure_text() {
    return "data that may have gone back to an older state cannot be done without, so every data "
           "node must promise and none be ahead (\"replctl standby promote --force\" does without "
           "those that are silent)";
}

void election::judge_promises() {
    auto* c = candidate();
    if (c == nullptr || c->at != candidacy::phase::preparing) return;
    if (!out_.is_durable(voter_.promise_write()) && in_force(rule::durable_before_answer)) {
        // A disk that is only slow is waited for: the next attempt would wait behind this write.
        if (!out_.disk_ok())
            standing_.fail("its state directory cannot be written", first_wait);
        else if (now_ >= c->deadline + durable_.state()->settings.lease_duration)
            standing_.fail("its state directory does not answer", first_wait);
        return;
    }
    // R5: the voters are those of the newest value among the promises, looked at again after each.
    accepted_value basis = newest_of(c->promises, durable_.accepted);
    basis.value = mandate_.without_lost(basis.value);
    const auto said = [&](node_id id) {
        const auto it = c->promises.find(id);
        if (it == c->promises.end()) return ballot_answer::none;
        return it->second.promised ? ballot_answer::yes : ballot_answer::no;
    };
    tally outcome = count_votes(basis.value, said);
    std::string lacks = " found no majority";
    if (outcome == tally::won && basis.value.sync)
        lacks = " found too few of the synchronous standbys (" +
                describe(*basis.value.sync, basis.value) + ")";
    // R20: and q members of S, which together hold every acknowledged commit.
    if (basis.value.sync && outcome == tally::won && in_force(rule::candidate_in_s) &&
        !basis.value.sync->members.contains(config_.id) && !standing_.waives_missing_wal())
        outcome = tally::lost;
    if (outcome == tally::won && needs_sync_quorum(basis.value)) {
        outcome = count_sync(*basis.value.sync,
                             [&](node_id id) { return counts_for_sync(basis.value, *c, id); });
        if (outcome == tally::won) {
            outcome = judge_unsure(basis.value, *c);
            if (outcome != tally::won) lacks = ": " + unsure_text();
        }
    }
    if (outcome == tally::won) {
        return win(*c, basis);
    }
    // A node reported a newer value and has not promised yet. The S of the newer value decides.
    if (outcome == tally::lost && now_ < c->deadline && basis.older_than(newest_known(*c))) return;
    if (outcome == tally::lost || now_ >= c->deadline) {
        std::string reasons;
        for (const auto& [id, p] : c->promises)
            if (!p.promised)
                reasons += (reasons.empty() ? "" : "; ") + durable_.name_of(id) + ": " + p.reason;
        standing_.fail("ballot " + to_string(c->under) + lacks, reasons, first_wait);
    }
}

// The leader of the newest value holds every acknowledged commit: those since its election are its
// own, and it had the earlier ones when it was elected. So it needs no other member of S (R20),
// unless its own data went back.
bool election::needs_sync_quorum(const cluster_state& newest_value) const {
    const bool holds_everything = newest_value.leader == config_.id &&
                                  (durable_.voided == 0 || !in_force(rule::void_in_s)) &&
                                  !durable_.data_unsure;
    return newest_value.sync && !holds_everything && !standing_.waives_missing_wal() &&
           in_force(rule::sync_quorum);
}

// A member of S may not know yet that it is one, and so not have measured the candidate (R16): the
// candidate measures itself by the position that came with the promise.
ballot_answer election::counts_for_sync(const cluster_state& newest_value, const candidacy& c,
                                        node_id id) const {
    const auto it = c.promises.find(id);
    if (it == c.promises.end()) return ballot_answer::none;
    const promise_answer& p = it->second;
    if (!p.promised) return ballot_answer::no;
    if (p.voided != 0 && !asks_for_all(newest_value)) return ballot_answer::no;
    if (!in_force(rule::candidate_measures_itself)) return ballot_answer::yes;
    // A promise without a position comes from a half-rewound server, which only a leader can
    // complete. It holds no commit that others could lack (R25), even if its loss has been
    // forgotten meanwhile.
    if (!p.position) return asks_for_all(newest_value) ? ballot_answer::yes : ballot_answer::no;
    const wal_position mine = locate(newest_value, c.position).counts;
    return measured(newest_value, p.position, p.settled, p.ancestors) > mine ? ballot_answer::no
                                                                             : ballot_answer::yes;
}

// Judges by the promises, or earlier by the opinions. Precondition: q of S said yes. `won` also if
// the election does not depend on unsure data.
tally election::judge_unsure(const cluster_state& newest_value, const candidacy& c) const {
    if (!asks_for_all(newest_value)) return tally::won;
    const auto of = [&](node_id id) -> backing {
        if (id == config_.id) return {ballot_answer::yes, postgres_.is_unsure(), {}};
        const auto answered = [&](bool yes, bool unsure, const auto& a) {
            return backing{yes ? ballot_answer::yes : ballot_answer::no, unsure,
                           measured(newest_value, a.position, a.settled, a.ancestors)};
        };
        if (c.at == candidacy::phase::preparing) {
            const auto p = c.promises.find(id);
            if (p == c.promises.end()) return {};
            return answered(p->second.promised, p->second.unsure || p->second.voided != 0,
                            p->second);
        }
        const auto o = c.opinions.find(id);
        if (o == c.opinions.end()) return {};
        return answered(o->second.would, o->second.unsure, o->second);
    };
    // The leader has everything, and has told its position.
    const backing leader = of(newest_value.leader);
    if (leader.says == ballot_answer::yes && !leader.unsure) return tally::won;
    bool rests_on_unsure = false;
    for (const node_id id : newest_value.sync->members) rests_on_unsure |= of(id).unsure;
    if (!rests_on_unsure) return tally::won;
    const wal_position mine = locate(newest_value, c.position).counts;
    const bool silent_left_out = standing_.accepts_loss();
    bool pending = false;
    for (const member& m : newest_value.members) {
        if (m.role != node_role::data || m.id == config_.id) continue;
        // A person has removed it.
        if (m.leaving && !newest_value.sync->members.contains(m.id)) continue;
        const backing other = of(m.id);
        if (other.says == ballot_answer::no) return tally::lost;
        // A server without a position holds nothing (R25); otherwise the node refuses.
        if (other.says == ballot_answer::yes && other.counts > mine) return tally::lost;
        pending |= other.says == ballot_answer::none && !silent_left_out;
    }
    return pending ? tally::pending : tally::won;
}

// A leader that is being removed would have no vote, and vanish with the next switchover.
void election::keep_as_member(cluster_state& value) {
    const auto me = std::find_if(value.members.begin(), value.members.end(),
                                 [&](const member& m) { return m.id == config_.id; });
    if (me == value.members.end() || !me->leaving) return;
    me->leaving = false;
    out_.say(severity::warning, "node_kept",
             "its removal from the cluster is called off: it is to be the primary");
}

// R26: higher than every number that any node has seen, with one number left out. A server that is
// promoted by hand takes the number after its own, which the register therefore never uses.
timeline_id election::next_timeline(const candidacy& c, const cluster_state& value) const {
    timeline_id highest = std::max(value.last_timeline(), c.position.timeline);
    for (const auto& [id, opinion] : c.opinions)
        if (opinion.position) highest = std::max(highest, opinion.position->timeline);
    for (const auto& [id, promise] : c.promises)
        if (promise.position) highest = std::max(highest, promise.position->timeline);
    if (!mandate_.forces_quorum()) return highest + (in_force(rule::timelines_leave_gaps) ? 2 : 1);
    // R41: an odd step, which no election among the lost nodes takes, and a different one on each
    // node, in case they are forced too.
    const auto earlier = std::count_if(value.members.begin(), value.members.end(), [&](auto& m) {
        return m.role == node_role::data && m.id < config_.id;
    });
    return highest + 3 + 2 * static_cast<timeline_id>(earlier);
}

void election::win(const candidacy& c, const accepted_value& basis) {
    cluster_state value = basis.value;
    if (const auto why = eligibility_.why_not_by(basis, c.position))
        return standing_.fail(why->reason, why->details, first_wait);
    value.leader = config_.id;
    ++value.version;
    value.paused.reset();      // only a person's override comes here with one
    value.switchover.reset();  // an election ends every plan
    keep_as_member(value);
    if (value.sync && !in_force(rule::elected_keeps_set)) {
        // The mutant: S shrinks to the nodes that promised.
        std::erase_if(value.sync->members, [&](node_id id) {
            const auto it = c.promises.find(id);
            return it == c.promises.end() || !it->second.promised;
        });
        value.sync->members.insert(config_.id);
        value.sync->quorum = 1;
    }
    // R43: whatever S promised is void. It grows again from this node by the steps of R21.
    if (value.sync && standing_.waives_missing_wal())
        value.sync = synchronous_set{{config_.id}, 1, {}};
    const accepted_value with_lost = newest_of(c.promises, durable_.accepted);
    if (mandate_.forces_quorum()) mandate_.start_era(value, with_lost.value);
    const timeline_id next = next_timeline(c, with_lost.value);
    const std::uint64_t lost = eligibility_.known_loss();
    value.timelines.push_back({next, c.position.timeline, c.position.end, c.under});
    if (value.timelines.size() > timelines_max)
        value.timelines.erase(value.timelines.begin(), value.timelines.end() - timelines_max);
    std::vector<std::pair<std::string, std::string>> evidence;
    for (const auto& [id, p] : c.promises)
        evidence.emplace_back(durable_.name_of(id), p.promised ? "promised" : p.reason);
    evidence.emplace_back("position", to_string(c.position));
    // R25: q other members of S, or all data nodes, have promised and are not ahead. So no node has
    // WAL that this one lacks.
    postgres_.trust_data();
    standing_.settle();
    postgres_.leave_old_era();
    std::string text = "was promised ballot " + to_string(c.under) + " by a majority, after " +
                       voter_.end_of_lease();
    if (lost > 0) {
        text += "; at least " + format_size(lost) + " of the last primary's WAL is missing here";
        evidence.emplace_back("lost_bytes", std::to_string(lost));
    }
    out_.say(severity::notice, "elected", std::move(text), std::move(evidence));
    leader_.be_elected(c.under, c.attempt, std::move(value));
    mandate_.end();  // only now: the promotion notes whether an operator chose this node (R42)
}

}  // namespace repld
