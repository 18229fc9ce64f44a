// Pre-vote (R19): the opinions of the others before any node is bound, the choice of the better
// candidate, and the WAL to fetch from a node that cannot lead (R16).
#include <algorithm>

#include "core/assert.hpp"
#include "core/node/election.hpp"
#include "core/promises.hpp"
#include "core/ranking.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

constexpr duration catch_up_limit = std::chrono::seconds(2);

// A node that has missed the newest value may think itself still in S (R20).
bool could_lead(const cluster_state& newest_value, node_id id, const prevote_answer& o) {
    return o.could_lead && (!in_force(rule::candidate_in_s) || !newest_value.sync ||
                            newest_value.sync->members.contains(id));
}

// The number of nodes that this server refused as standbys at their last trial. They could not
// follow it until its pg_hba.conf is corrected.
unsigned turned_away_by(node_id id, const node_set& own, const candidacy& c) {
    unsigned count = own.contains(id) ? 1 : 0;
    for (const auto& [from, opinion] : c.opinions)
        if (opinion.cannot_follow.contains(id)) ++count;
    return count;
}

}  // namespace

// The newest value that this node or an answering node knows (R5). Its voters and its S decide the
// election.
accepted_value election::newest_known(const candidacy& c) const {
    accepted_value best = *durable_.accepted;
    for (const auto& [id, opinion] : c.opinions)
        if (opinion.newer && best.older_than(*opinion.newer)) best = *opinion.newer;
    return best;
}

std::string election::refusals(const candidacy& c) const {
    std::string reasons;
    for (const auto& [id, o] : c.opinions)
        if (!o.would)
            reasons += (reasons.empty() ? "" : "; ") + durable_.name_of(id) + ": " + o.reason;
    return reasons;
}

// It refuses for a lease that its holder has given up (R10). Its next answer is another one.
bool election::lacks_news(const prevote_answer& o) const {
    return !o.would && durable_.is_closed(o.lease_of);
}

// R37: why another node that has answered goes first; nothing: none does.
std::optional<std::string> election::better_candidate(const candidacy& c) const {
    if (standing_.waives_missing_wal()) return ahead_of_forced(c);
    const cluster_state known = newest_known(c).value;
    const auto refuses = [&](node_id id) { return turned_away_by(id, server_.cannot_follow, c); };
    const contender me{config_.id, locate(known, c.position).counts, server_.replay_time,
                       refuses(config_.id)};
    std::vector<contender> all{me};
    for (const auto& [id, o] : c.opinions)
        if (could_lead(known, id, o) && o.position)
            all.push_back({id, measured(known, o.position, o.settled, o.ancestors),
                           replay_time_of(o.replay_ms), refuses(id)});
    all = ranked(*durable_.state(), std::move(all));
    if (all.empty() || all.front().id == me.id) return std::nullopt;
    const contender& best = all.front();
    if (best.position > me.position)
        return durable_.name_of(best.id) + " has more WAL (" + to_string(best.position) + ", own " +
               to_string(me.position) + ")";
    // Of two equal nodes the preferred one goes first. Safety does not depend on that, so the
    // other one waits only for a while.
    if (!standing_.is_polite()) return std::nullopt;
    if (is_much_sooner(known.settings, best.replay_time, me.replay_time))
        return durable_.name_of(best.id) + " would be writable sooner (replay here needs about " +
               format_duration(std::chrono::ceil<std::chrono::seconds>(me.replay_time)) + ")";
    return durable_.name_of(best.id) + " is preferred";
}

// R39: a forced quorum gives up the WAL of the lost nodes, not that of the remaining ones.
std::optional<std::string> election::ahead_of_forced(const candidacy& c) const {
    if (!mandate_.forces_quorum()) return std::nullopt;
    const cluster_state known = mandate_.without_lost(newest_known(c).value);
    const wal_position mine = measured(known, c.position, postgres_.own_worth(), server_.ancestors);
    for (const auto& [id, o] : c.opinions) {
        const member* other = known.find(id);
        if (other == nullptr || other->role != node_role::data) continue;
        if (!o.position && !o.unsure)
            return "the WAL position of " + durable_.name_of(id) + " is not known";
        if (o.can_serve && measured(known, o.position, o.settled, o.ancestors) > mine)
            return durable_.name_of(id) + " has more WAL";
    }
    return std::nullopt;
}

void election::judge_opinions() {
    auto* c = candidate();
    // Each task that may follow would end an early freeze.
    if (c == nullptr || voter_.freezes_early()) return;
    if (postgres_.is_just_frozen()) c->position = *server_.position;
    // A refusal may be one of the position before that freeze (R16).
    if (c->position != c->asked_with && !refusals(*c).empty()) return ask(*c);
    const bool late = now_ >= c->deadline;
    const auto opinion = [&](node_id id) {
        if (id == config_.id) return ballot_answer::yes;
        const auto it = c->opinions.find(id);
        if (it == c->opinions.end()) return ballot_answer::none;
        if (!late && lacks_news(it->second)) return ballot_answer::none;
        return it->second.would ? ballot_answer::yes : ballot_answer::no;
    };
    accepted_value newest_value = newest_known(*c);
    newest_value.value = mandate_.without_lost(newest_value.value);
    const cluster_state& known = newest_value.value;
    if (known.paused) others_.hear_pause(newest_value.under);
    tally outcome = in_force(rule::prevote) ? count_votes(known, opinion) : tally::won;
    const auto recent = std::max<duration>(2 * durable_.state()->settings.heartbeat_interval,
                                           std::chrono::seconds(1));
    const bool all_said =
        std::all_of(known.members.begin(), known.members.end(), [&](const auto& m) {
            if (m.id == config_.id || c->opinions.contains(m.id)) return true;
            const auto silent = others_.silent_for(m.id);
            return !silent || *silent > recent;
        });
    // A node that refuses for being ahead, and cannot lead, gives the missing WAL (R16).
    if ((late || all_said) && catch_up_first(*c)) return;
    if ((late || all_said) && outcome != tally::won && fencing_.may_fence() &&
        !eligibility_.why_not_by(newest_value, c->position)) {
        // Here too it waits only for a while: the preferred node may have no fence_command.
        if (const auto better = better_candidate(*c)) {
            standing_.defer();
            return standing_.fail("waits", *better, first_wait);
        }
        if (fence_the_silent(*c)) return standing_.fail("waits for the fence_command", first_wait);
    }
    if (outcome == tally::won)
        if (const auto why = eligibility_.why_not_by(newest_value, c->position))
            return standing_.fail(why->reason, why->details, first_wait);
    if (outcome == tally::won && needs_sync_quorum(known) && in_force(rule::prevote)) {
        // R25: data that went back do not count, this node's own included.
        const auto of_s = [&](node_id id) {
            const bool counts = id != config_.id || durable_.voided == 0 || asks_for_all(known) ||
                                !in_force(rule::void_in_s);
            return counts ? opinion(id) : ballot_answer::no;
        };
        outcome = count_sync(*known.sync, of_s);
        if (outcome == tally::won) {
            outcome = judge_unsure(known, *c);
            // A node that is ahead may be caught up with, when all have said how far they are.
            if (outcome != tally::won && !late && !all_said) return;
            if (outcome == tally::lost || (outcome == tally::pending && late))
                return standing_.fail(unsure_text(), refusals(*c), first_wait);
        }
        if (outcome == tally::lost || (outcome == tally::pending && late))
            return standing_.fail("too few of the synchronous standbys would promise (" +
                                      describe(*known.sync, known) + " are needed)",
                                  refusals(*c), first_wait);
    }
    if (outcome == tally::lost || (outcome == tally::pending && late)) {
        std::size_t yes = 0;
        for (const node_id id : known.voters) yes += opinion(id) == ballot_answer::yes ? 1 : 0;
        return standing_.fail("no majority would promise (" + std::to_string(yes) + " of " +
                                  std::to_string(known.voters.size()) + " voters)",
                              refusals(*c), first_wait);
    }
    if (outcome == tally::pending) return;
    if (!c->majority_since) c->majority_since = now_;
    if (!all_said && !late && now_ - *c->majority_since < opinion_grace) return;
    if (in_force(rule::prevote)) {
        if (const auto better = better_candidate(*c)) {
            standing_.defer();
            return standing_.fail(
                "waits", *better,
                std::chrono::milliseconds(100) + out_.jitter(std::chrono::milliseconds(60)));
        }
    }
    // Includes the reports of the others about the last primary. A node that has not answered yet
    // may have the missing WAL.
    if (const auto why = eligibility_.why_not_candidate()) {
        if (!all_said && !late) return;
        return standing_.fail(*why, first_wait);
    }
    if (const auto missed = worth_waiting_for(*c)) return standing_.fail(*missed, first_wait);
    freeze_self(*c);
}

// R16, for a promotion by a person in asynchronous mode: after an outage of several hosts a data
// node with more WAL may be back in a moment. The last primary is not waited for.
std::optional<std::string> election::worth_waiting_for(const candidacy& c) const {
    const cluster_state& known = *durable_.state();
    if (!standing_.is_patient() || known.sync || eligibility_.known_loss() == 0)
        return std::nullopt;
    for (const member& m : known.members)
        if (m.role == node_role::data && m.id != config_.id && m.id != known.leader &&
            !c.opinions.contains(m.id))
            return "waits for " + durable_.name_of(m.id) + ", which may have " +
                   format_size(eligibility_.known_loss()) + " of WAL that is missing here";
    return std::nullopt;
}

// R16: a candidate behind a node that cannot lead fetches the missing WAL from it.
bool election::catch_up_first(candidacy& c) {
    if (!in_force(rule::catches_up) || voter_.lease_granted()) return false;
    const cluster_state known = newest_known(c).value;
    const unsigned attempts_max = known.sync || standing_.waives_missing_wal() ? 3 : 1;
    if (c.caught_up >= attempts_max || locate(known, c.position).is != lineage::relation::on_branch)
        return false;
    node_id source = 0;
    wal_position best = locate(known, c.position).counts;
    for (const auto& [id, opinion] : c.opinions) {
        if (!opinion.can_serve || !opinion.position) continue;
        if (could_lead(known, id, opinion) && !standing_.waives_missing_wal()) continue;
        // A server that left the history would send WAL that does not belong to it.
        if (by_history(known, opinion.ancestors, *opinion.position) != *opinion.position ||
            locate(known, *opinion.position).is != lineage::relation::on_branch)
            continue;
        if (!(*opinion.position > best)) continue;
        best = *opinion.position;
        source = id;
    }
    if (source == 0) return false;
    out_.say(severity::notice, "catch_up",
             "fetches the WAL up to " + to_string(best) + " from " + durable_.name_of(source) +
                 (standing_.waives_missing_wal() ? "" : ", which cannot lead itself"));
    ++c.caught_up;
    c.at = candidacy::phase::catching_up;
    c.deadline = now_ + catch_up_limit + std::chrono::seconds(1);
    c.majority_since.reset();
    postgres_.run(catch_up{source, best, now_ + catch_up_limit});
    return true;
}

// Precondition: a fence_command may be run, the opinions of `c` are in, and this node would be the
// one to lead.
bool election::fence_the_silent(const candidacy& c) {
    REPLD_ASSERT(voter_.lease());
    const node_id holder = voter_.lease()->to.node;
    ballot closed = voter_.lease()->to;
    const auto silent = [&](node_id id) {
        if (id == config_.id) return ballot_answer::yes;
        if (id == holder) return ballot_answer::none;
        const auto it = c.opinions.find(id);
        if (it == c.opinions.end()) return ballot_answer::none;
        const bool agrees =
            it->second.would || (it->second.holder_silent && it->second.lease_of.node == holder);
        return agrees ? ballot_answer::yes : ballot_answer::no;
    };
    for (const auto& [id, opinion] : c.opinions)
        if (opinion.lease_of.node == holder) closed = std::max(closed, opinion.lease_of);
    const cluster_state known = newest_known(c).value;
    if (count_votes(known, silent) != tally::won) return false;
    // It would be of no use if too few of S agreed to the election that follows.
    if (needs_sync_quorum(known) && count_sync(*known.sync, silent) != tally::won) return false;
    fencing_.run(closed);
    return true;
}

}  // namespace repld
