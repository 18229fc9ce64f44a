#include "core/node/vote_count.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/promises.hpp"
#include "core/sync_set.hpp"

namespace repld {

namespace {

// R15: a node whose server stays down gives its vote, but no word on its WAL.
template <class Answer>
bool abstains(const Answer& a) {
    return !a.position && !a.unsure && in_force(rule::unsure_asks_everybody);
}

// R20: the answer shows that its sender has no commit that the candidate lacks. A half-rewound
// server has no position and holds no such commit (R25), even if its loss has been forgotten.
template <class Answer>
bool vouches(const cluster_state& newest_value, const candidacy& c, const Answer& a) {
    if (lacks_confirmed(newest_value, c.position, a.shrunk_from) > 0) return false;  // R54
    if (!a.position)
        return (asks_for_all(newest_value) && !abstains(a)) ||
               !in_force(rule::holder_needs_position);
    return measured(newest_value, a.position, a.settled, a.ancestors) <=
           locate(newest_value, c.position).counts;
}

bool is_discounted(const cluster_state& value, node_id id, node_id candidate, bool unsure) {
    return unsure && asks_for_all(value) && !unsure_data_counts(value, id, candidate);
}

struct backing {
    ballot_answer says = ballot_answer::none;
    bool unsure = false;  // its data went back, or may have
    wal_position counts{};
};

std::string unsure_text() {
    return "a required node may have been restored to an older state, so every data node must "
           "respond and none may be ahead (\"replctl standby promote --force\" ignores unreachable "
           "nodes)";
}

std::string too_few_text(const cluster_state& known) {
    return fmt::format("too few synchronous nodes agree (failover needs {})",
                       describe(*known.sync, known));
}

}  // namespace

ballot_answer vote_count::opinion_of(const candidacy& c, node_id id, bool late) const {
    if (id == config_.id) return ballot_answer::yes;
    const auto it = c.opinions.find(id);
    if (it == c.opinions.end() || (!late && lacks_news(it->second))) return ballot_answer::none;
    return it->second.would ? ballot_answer::yes : ballot_answer::no;
}

vote_count::verdict vote_count::voters_agree(const candidacy& c, const cluster_state& known,
                                             bool late) const {
    if (!in_force(rule::prevote)) return {tally::won};
    const auto opinion = [&](node_id id) { return opinion_of(c, id, late); };
    return {count_votes(known, opinion),
            fmt::format("no majority ({} of {} voters agree)",
                        std::ranges::count(known.voters, ballot_answer::yes, opinion),
                        known.voters.size())};
}

vote_count::verdict vote_count::synchronous_agree(const candidacy& c, const cluster_state& known,
                                                  bool late) const {
    if (!needs_sync_quorum(known) || !in_force(rule::prevote)) return {tally::won};
    // R25: data that went back do not count, this node's own included.
    const tally outcome = count_sync(*known.sync, [&](node_id id) {
        const bool counts = id != config_.id || durable_.voided == 0 || asks_for_all(known) ||
                            !in_force(rule::void_in_s);
        const ballot_answer says = counts ? opinion_of(c, id, late) : ballot_answer::no;
        if (says != ballot_answer::yes) return says;
        if (id == config_.id) return has_shrunk(known) ? ballot_answer::no : says;
        const prevote_answer& o = c.opinions.at(id);
        if (is_discounted(known, id, config_.id, o.unsure)) return ballot_answer::no;
        // A node whose server is down has not compared the positions (R15).
        const bool has_compared = o.can_serve && !o.shrunk_from.end.valid();
        return has_compared || vouches(known, c, o) ? says : ballot_answer::no;
    });
    if (outcome != tally::won) return {outcome, too_few_text(known)};
    return {judge_unsure(known, c), unsure_text(), true};
}

vote_count::verdict vote_count::promises(const candidacy& c, const cluster_state& known) const {
    const auto said = [&](node_id id) {
        const auto it = c.promises.find(id);
        if (it == c.promises.end()) return ballot_answer::none;
        return it->second.promised ? ballot_answer::yes : ballot_answer::no;
    };
    tally outcome = count_votes(known, said);
    std::string lacks = "no majority";
    if (outcome == tally::won && known.sync) lacks = too_few_text(known);
    // R20: and q members of S, which together hold every acknowledged commit.
    if (known.sync && outcome == tally::won && in_force(rule::candidate_in_s) &&
        !known.sync->members.contains(config_.id) && !standing_.waives_missing_wal())
        outcome = tally::lost;
    if (outcome == tally::won && needs_sync_quorum(known)) {
        outcome =
            count_sync(*known.sync, [&](node_id id) { return counts_for_sync(known, c, id); });
        if (outcome == tally::won) {
            outcome = judge_unsure(known, c);
            if (outcome != tally::won) lacks = unsure_text();
        }
    }
    return {outcome, lacks};
}

// The leader of the newest value holds every acknowledged commit: those since its election are its
// own, and it had the earlier ones when it was elected. So it needs no other member of S (R20),
// unless its own data went back.
bool vote_count::needs_sync_quorum(const cluster_state& newest_value) const {
    const bool holds_everything = newest_value.leader == config_.id &&
                                  (durable_.voided == 0 || !in_force(rule::void_in_s)) &&
                                  !durable_.data_unsure && !has_shrunk(newest_value);
    return newest_value.sync && !holds_everything && !standing_.waives_missing_wal() &&
           in_force(rule::sync_quorum);
}

bool vote_count::has_shrunk(const cluster_state& newest_value) const {
    const std::optional<wal_position>& own = postgres_.seen().position;
    return own && lacks_confirmed(newest_value, *own, postgres_.shrunk_from()) > 0;
}

// A member of S may not know yet that it is one, and so not have measured the candidate (R16): the
// candidate measures itself by the position that came with the promise.
ballot_answer vote_count::counts_for_sync(const cluster_state& newest_value, const candidacy& c,
                                          node_id id) const {
    const auto it = c.promises.find(id);
    if (it == c.promises.end()) return ballot_answer::none;
    const promise_answer& p = it->second;
    if (!p.promised || may_follow_renumbered(newest_value, p)) return ballot_answer::no;
    if (p.voided != 0 && !asks_for_all(newest_value)) return ballot_answer::no;
    if (is_discounted(newest_value, id, config_.id, p.unsure || p.voided != 0))
        return ballot_answer::no;
    if (!in_force(rule::candidate_measures_itself)) return ballot_answer::yes;
    return vouches(newest_value, c, p) ? ballot_answer::yes : ballot_answer::no;
}

// Judges by the promises, or earlier by the opinions. Precondition: q of S said yes. `won` also if
// the election does not depend on unsure data.
tally vote_count::judge_unsure(const cluster_state& newest_value, const candidacy& c) const {
    if (!asks_for_all(newest_value)) return tally::won;
    const auto of = [&](node_id id) -> backing {
        if (id == config_.id) return {ballot_answer::yes, postgres_.is_unsure(), {}};
        const auto answered = [&](bool yes, bool unsure, const auto& a) {
            if (yes && abstains(a)) return backing{};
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
        // An operator has removed it.
        if (m.leaving && !newest_value.sync->members.contains(m.id)) continue;
        const backing other = of(m.id);
        if (other.says == ballot_answer::no) return tally::lost;
        // A server without a position holds nothing (R25); otherwise the node refuses.
        if (other.says == ballot_answer::yes && other.counts > mine) return tally::lost;
        pending |= other.says == ballot_answer::none && !silent_left_out;
    }
    return pending ? tally::pending : tally::won;
}

}  // namespace repld
