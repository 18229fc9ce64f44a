// A candidacy (R5, R19): its phases, from the first look to the elected value.
#include "core/node/election.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/promises.hpp"
#include "core/ranking.hpp"
#include "core/spans.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

constexpr duration look_limit = std::chrono::milliseconds(60);
constexpr duration opinion_limit = std::chrono::milliseconds(300);
constexpr duration freeze_limit = std::chrono::seconds(3);
// After a release the next promise comes within this time. A write before it would hold it up.
constexpr duration promise_follows = std::chrono::milliseconds(100);
// Older ones are forgotten: a directory that stands there is cloned, not rewound.
constexpr std::ptrdiff_t timelines_max = 64;

// Its last look came before the end of its stream, and the freeze under way tells a later position.
// A question is put off until then, as during a candidate's look (R37).
bool still_receives(const voter& votes, const server_observation& server) {
    return votes.freezes_early() && server.streaming;
}

// R53: how long the others leave to a slow target. It is zero once that node's link is down.
duration target_allowance(const pace& speeds, const switchover_plan& plan) {
    const duration vote = speeds.for_vote(plan.to);
    if (plan.at != switchover_plan::phase::handing_over || vote == duration::zero()) return {};
    // The release has waited for the old primary's disk.
    return promise_limit + 2 * vote + speeds.for_vote(plan.from);
}

}  // namespace

election::election(const node_config& config, outbox& out, standing& role, own_server& postgres,
                   others& heard, const guard_watch& guard, voter& votes, const rounds& rounds,
                   leader& leader, fencing& fencing, objection& objection,
                   const eligibility& eligibility, successor& successor, mandate& mandate,
                   const leaving& leaving)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      guard_(guard),
      voter_(votes),
      rounds_(rounds),
      leader_(leader),
      fencing_(fencing),
      objection_(objection),
      eligibility_(eligibility),
      successor_(successor),
      mandate_(mandate),
      leaving_(leaving),
      count_(config, out, role, postgres),
      preference_(config, out, role, postgres, heard, eligibility, mandate),
      missing_(out, role, postgres, heard, votes, eligibility) {}

candidacy* election::candidate() {
    return standing_.stands() ? &candidate_ : nullptr;
}

void election::look() {
    if (auto* c = candidate(); c && c->at == candidacy::phase::looking) ask(*c);
}

void election::wake(alarm& next) const {
    if (!standing_.stands()) return;
    next.at(candidate_.deadline);
    if (candidate_.at != candidacy::phase::asking) return;
    if (candidate_.majority_since) next.at(*candidate_.majority_since + opinion_grace);
    if (candidate_.again_at) next.at(*candidate_.again_at);
}

void election::time_passes() {
    auto* c = candidate();
    if (c == nullptr) return consider();
    switch (c->at) {
        case candidacy::phase::looking:
            if (now_ >= c->deadline) ask(*c);
            break;
        case candidacy::phase::asking:
            ask_again(*c);
            judge_opinions();
            break;
        case candidacy::phase::catching_up:
        case candidacy::phase::freezing:
            if (now_ >= c->deadline) {
                postgres_.abandon();
                standing_.fail("timed out detaching PostgreSQL from its upstream", first_wait);
            }
            break;
        case candidacy::phase::preparing: judge_promises(); break;
    }
}

void election::consider() {
    // A leader whose rounds arrive is alive. It and its voters decide about its lease.
    if (others_.leader_claims()) return objection_.forget();
    ask_owner();
    if ((voter_.lease_granted() && !fencing_.may_fence()) || standing_.waits() ||
        voter_.waits_after_start() || voter_.is_promising())
        return;
    if (config_.role != node_role::data || durable_.state() == nullptr || leaving_.is_ending())
        return;
    // The others are asked while an early freeze goes on.
    const bool asks_meanwhile =
        voter_.freezes_early() && postgres_.is_at_rest() && !successor_.has_consent();
    if ((postgres_.is_busy() && !asks_meanwhile) || durable_.has_left()) return;
    if (const auto why = eligibility_.why_not_candidate(standing_.is_asked())) {
        if (standing_.reason() != *why) {
            standing_.explain(*why);
            if (voter_.lease())  // there was a leader: people will want to know
                out_.say(severity::warning, "not_a_candidate",
                         fmt::format("this node cannot be promoted: {}", *why));
        }
        standing_.wait(std::chrono::milliseconds(200));
        return;
    }
    if (!standing_.is_asked()) {
        objection_.ask();
        if (objection_.is_awaited()) return;
    }
    start();
}

// While the lease of a silent leader runs out, so that the answer costs no time; and again after a
// refusal.
void election::ask_owner() {
    if (!config_.has_promotion_hook || standing_.is_asked()) return;
    if (objection_.refusal() || (voter_.lease_granted() && !eligibility_.why_not_candidate()))
        objection_.ask();
}

void election::start() {
    candidate_ = {};
    candidate_.deadline = now_ + look_limit;
    standing_.stand();
    // R38: with the old primary's consent the target skips the pre-vote. The leader that R19
    // protects has agreed, and no node can be ahead of one that has the shutdown checkpoint. The
    // promises check it all the same.
    if (successor_.take_consent()) return freeze_self(candidate_);
    if (postgres_.is_at_rest()) return ask(candidate_);
    out_.put(observe_now{});
}

void election::ask(candidacy& c) {
    if (const auto why = eligibility_.why_not_candidate(standing_.is_asked()))
        return standing_.fail(*why, std::chrono::milliseconds(200));
    c.at = candidacy::phase::asking;
    c.attempt = out_.random();
    c.position = c.asked_with = *server_.position;
    c.asked_at = now_;
    out_.speeds().note_question(c.attempt);
    c.opinions.clear();
    c.deadline = answers_due(c);
    c.again_at.reset();
    c.again_after = news_pause;
    out_.post_all(electorate(), question_of(c));
    judge_opinions();
}

// The newest value may name voters that this node's own does not.
std::vector<node_id> election::electorate() const {
    std::vector<node_id> ids = rounds_.everybody();
    for (const member& m : others_.newest().value.members)
        if (durable_.state()->find(m.id) == nullptr) ids.push_back(m.id);
    return ids;
}

// The members whose answer the candidate may need and does not have.
node_set election::unanswered(const candidacy& c) const {
    const cluster_state& known = others_.newest().value;
    node_set ids;
    for (const member& m : known.members) {
        const bool answered = c.at == candidacy::phase::preparing ? c.promises.contains(m.id)
                                                                  : c.opinions.contains(m.id);
        if (m.id != config_.id && !answered && (m.role == node_role::data || known.is_voter(m.id)))
            ids.insert(m.id);
    }
    return ids;
}

node_set election::awaited() const {
    const candidacy& c = candidate_;
    if (c.asked_at <= now_ - others_.without_leader() ||
        (!standing_.stands() && !standing_.waits()))
        return {};
    if (c.at == candidacy::phase::freezing || (c.at == candidacy::phase::preparing && !c.sent))
        return {config_.id};
    if (c.at == candidacy::phase::catching_up) return {durable_.origin.source};
    return unanswered(c);
}

// R53. It moves when an answer to an earlier attempt shows that a member is slow.
boot_time election::answers_due(const candidacy& c) const {
    const bool votes = c.at == candidacy::phase::preparing;
    duration allowance{};
    for (const node_id id : unanswered(c))
        allowance =
            std::max(allowance, votes ? out_.speeds().for_vote(id) : out_.speeds().for_reply(id));
    return c.asked_at + (votes ? promise_limit : opinion_limit) + allowance;
}

void election::plan_to_ask_again(candidacy& c) {
    const bool some_lack = std::any_of(c.opinions.begin(), c.opinions.end(), [&](const auto& each) {
        return count_.lacks_news(each.second);
    });
    if (!some_lack || c.again_at) return;
    c.again_at = now_ + c.again_after;
    c.again_after *= 2;
}

void election::ask_again(candidacy& c) {
    if (!c.again_at || now_ < *c.again_at) return;
    c.again_at.reset();
    for (const auto& [id, opinion] : c.opinions)
        if (count_.lacks_news(opinion)) out_.post(id, question_of(c));
}

prevote_request election::question_of(const candidacy& c) const {
    prevote_request question{c.attempt, c.position, {}, 0, mandate_.waived()};
    if (durable_.accepted) {
        question.accepted_under = durable_.accepted->under;
        question.version = durable_.accepted->value.version;
    }
    return question;
}

void election::freeze_self(candidacy& c) {
    c.at = candidacy::phase::freezing;
    c.deadline = now_ + freeze_limit + out_.speeds().for_own_disk();
    if (auto missing = eligibility_.worth_salvaging()) {
        c.deadline = boot_time::max();  // the task ends when it stalls
        c.freeze_task = postgres_.run(*missing);
        return;
    }
    if (postgres_.is_just_frozen()) {
        c.position = *server_.position;
        return prepare_frozen(c);
    }
    c.freeze_task = postgres_.run(freeze_server{});
}

// `how` may have salvaged WAL as well.
void election::frozen(const server_task& how, const server_task_done& e) {
    auto* c = candidate();
    if (!e.ok || !e.position)
        return standing_.fail("could not detach PostgreSQL from its upstream", e.text,
                              std::chrono::milliseconds(200));
    postgres_.cut_off(e.position);
    c->position = *e.position;
    if (postgres_.cannot_detach() && !standing_.is_asked())
        return standing_.fail("its data disk is full", first_wait);
    if (const auto* salvage = std::get_if<salvage_wal>(&how)) {
        missing_.tell_salvaged(*salvage, e);
        // More than max_lag may still be missing.
        if (const auto why = eligibility_.why_not_candidate())
            return standing_.fail(*why, std::chrono::milliseconds(200));
    }
    prepare_frozen(*c);
}

void election::prepare_frozen(candidacy& c) {
    // Another candidate has asked meanwhile. Of two the one with the higher ballot goes first.
    if (const ballot other = voter_.waiting(); other > next_ballot()) {
        voter_.take_waiting();
        c.refused = other.term;
    }
    if (standing_.stands()) send_prepare(c);
}

bool election::caught_up(const server_task& how, const server_task_done& e) {
    auto* c = candidate();
    if (c == nullptr || c->at != candidacy::phase::catching_up) return false;
    postgres_.cut_off(e.position);
    if (!e.position) {
        standing_.fail("could not fetch the missing WAL", e.text, first_wait);
        return true;
    }
    const auto* salvage = std::get_if<salvage_wal>(&how);
    if (salvage != nullptr) missing_.tell_recovered(*salvage, e);
    if (!e.ok || (salvage != nullptr && *e.position < salvage->target))
        missing_.tell_not_fetched(*c, e.text);
    ask(*c);
    return true;
}

ballot election::next_ballot() const {
    term_number term = std::max(
        {durable_.own_term, durable_.promise.to.term, durable_.floor.term, candidate_.refused});
    for (const auto& [id, opinion] : candidate_.opinions)
        term = std::max(term, opinion.promised.term);
    return {term + 1, config_.id};
}

void election::send_prepare(candidacy& c) {
    c.under = next_ballot();
    c.attempt = out_.random();
    if (const auto refusal = voter_.refuse_ballot(c.under, guard_.token()))
        return standing_.fail("this node cannot vote yet", *refusal, first_wait);
    c.at = candidacy::phase::preparing;
    c.asked_at = now_;
    out_.speeds().note_question(c.attempt);
    voter_.record_promise(c.under, c.attempt);
    promise_answer own;
    own.under = c.under;
    own.attempt = c.attempt;
    own.promised = true;
    own.accepted = durable_.accepted;
    own.position = c.position;
    own.voided = in_force(rule::void_in_s) ? durable_.voided : 0;
    own.unsure = postgres_.is_unsure();
    own.origin = durable_.origin;
    own.shrunk_from = postgres_.shrunk_from();
    c.promises[config_.id] = std::move(own);
    request_promises(c);
    out_.say(severity::notice, "election",
             fmt::format("requesting votes for term {} with WAL up to {}", c.under.term,
                         to_string(c.position)));
}

void election::request_promises(candidacy& c) {
    c.deadline = now_ + promise_limit;
    out_.post_all(electorate(),
                  prepare{c.under, c.attempt, c.position, guard_.token(), mandate_.waived()},
                  voter_.promise_write());
}

// --- questions and answers of others ------------------------------------------------------------

bool election::put_off(const message_received& question) {
    if (!is_looking() && !still_receives(voter_, server_)) return false;
    std::erase_if(put_off_,
                  [&](const auto& earlier) { return earlier.from.from == question.from.from; });
    put_off_.push_back(question);
    return true;
}

std::vector<message_received> election::take_put_off() {
    if (is_looking() || still_receives(voter_, server_)) return {};
    return std::exchange(put_off_, {});
}

void election::hear(const envelope& from, const prevote_answer& m) {
    auto* c = candidate();
    if (c == nullptr || c->at != candidacy::phase::asking || m.attempt != c->attempt) return;
    c->opinions[from.from] = m;
    plan_to_ask_again(*c);
    // After a restart this daemon may have heard nothing of the last primary. But the majority that
    // it asks contains a voter that granted that primary's lease and heard it.
    if (m.written && in_force(rule::loss_as_others_heard)) {
        last_written told = *m.written;
        // R36: the primary's own record is that of a heartbeat, and it may have written more since.
        if (const auto& own = durable_.written; own && own->under == told.under)
            told.outlived = told.outlived || (own->outlived && from.from == told.under.node);
        out_.change().hear_written(told);
    }
    out_.change().confirmed.hear(m.confirmed);
    if (m.newer) others_.hear_value(*m.newer);
    if (from.from == others_.newest().value.leader)
        others_.expect_wal(m.recovers || m.position > c->position);
    missing_.hear_offer(*c, from.from, m);
    judge_opinions();
}

void election::hear(const envelope& from, const promise_answer& m) {
    auto* c = candidate();
    if (c == nullptr || c->at != candidacy::phase::preparing || m.under != c->under ||
        m.attempt != c->attempt)
        return;
    c->promises[from.from] = m;
    out_.change().confirmed.hear(m.confirmed);
    judge_promises();
}

// R10
void election::hear(const envelope& from, const release& m) {
    if (m.closed.node != from.from) return;
    std::string how = fmt::format("{} released its lease", durable_.name_of(from.from));
    if (m.successor != 0)
        how = fmt::format("{} handed over to {}", durable_.name_of(from.from),
                          durable_.name_of(m.successor));
    else if (!m.why.empty())
        how = fmt::format("{} released its lease: {}", durable_.name_of(from.from), m.why);
    const bool covered = voter_.close(m.closed, how, promise_follows);
    // After a later leader the release changes nothing.
    if (m.end && !others_.leader() && from.from != config_.id) {
        missing_.note_unsent(m.closed, *m.end);
        others_.expect_wal(!m.host_ends);
    }
    if (m.host_ends && !others_.leader()) others_.hear_shutdown();
    if (const auto& written = durable_.written;
        m.awaited && !others_.leader() && written && written->under.node == from.from) {
        last_written& last = *out_.change().written;
        last.awaited = true;
        last.end = std::max(last.end, m.end.value_or(last.end));
        out_.write();
    }
    if (auto* c = candidate(); c && c->at == candidacy::phase::asking) plan_to_ask_again(*c);
    if (covered) successor_.hear(m);
}

// --- the pre-vote (R19): the opinions of the others before any node is bound ---------------------

std::string election::refusals(const candidacy& c) const {
    std::string reasons;
    for (const auto& [id, o] : c.opinions)
        if (!o.would)
            reasons += (reasons.empty() ? "" : "; ") + durable_.name_of(id) + ": " + o.reason;
    return reasons;
}

void election::judge_opinions() {
    auto* c = candidate();
    // Each task that may follow would end an early freeze.
    if (c == nullptr || voter_.freezes_early()) return;
    if (postgres_.is_just_frozen()) c->position = *server_.position;
    // A refusal may be one of the position before that freeze (R16).
    if (c->position != c->asked_with && !refusals(*c).empty()) return ask(*c);
    c->deadline = answers_due(*c);
    const bool late = now_ >= c->deadline;
    accepted_value newest_value = c->newest(durable_);
    newest_value.value = mandate_.without_lost(newest_value.value);
    const cluster_state& known = newest_value.value;
    if (known.paused) others_.hear_pause(newest_value.under);
    vote_count::verdict votes = count_.voters_agree(*c, known, late);
    const auto recent = std::max<duration>(2 * durable_.state()->settings.heartbeat_interval,
                                           std::chrono::seconds(1));
    const bool all_said =
        std::all_of(known.members.begin(), known.members.end(), [&](const auto& m) {
            if (m.id == config_.id || c->opinions.contains(m.id)) return true;
            const auto silent = others_.silent_for(m.id);
            return !silent || *silent > recent;
        });
    // A node that refuses for being ahead, and cannot lead, gives the missing WAL (R16).
    if ((late || all_said) && !others_.pause_forbids(newest_value) && fetch_first(*c, known))
        return;
    if ((late || all_said) && votes.outcome != tally::won && fencing_.may_fence() &&
        !eligibility_.why_not_by(newest_value, c->position) &&
        !eligibility_.why_short(known, c->position)) {
        // Here too it waits only for a while: the preferred node may have no fence_command.
        if (const auto better = preference_.better_candidate(*c)) {
            standing_.defer();
            return standing_.fail("waiting for a better candidate", *better, first_wait);
        }
        if (fence_the_silent(*c))
            return standing_.fail("waiting for fence_command to finish", first_wait);
    }
    if (votes.outcome == tally::won) {
        if (const auto why = eligibility_.why_not_by(newest_value, c->position))
            return standing_.fail(why->reason, why->details, first_wait);
        votes = count_.synchronous_agree(*c, known, late);
    }
    if (votes.outcome == tally::won) return go_first_or_defer(*c, known, all_said);
    // A node that is ahead may be caught up with, when all have said how far they are.
    if (late || (votes.outcome == tally::lost && (all_said || !votes.needs_all)))
        standing_.fail(votes.lacks, refusals(*c), first_wait);
}

// R20: the WAL of a stopped server delays no candidate for whom enough other members vouch.
bool election::fetch_first(candidacy& c, const cluster_state& known) {
    const bool needs_stopped = !known.sync || eligibility_.why_short(known, c.position) ||
                               count_.synchronous_agree(c, known, true).outcome != tally::won;
    return missing_.catch_up_first(c, needs_stopped);
}

// Precondition: enough nodes would promise.
void election::go_first_or_defer(candidacy& c, const cluster_state& known, bool all_said) {
    const bool late = now_ >= c.deadline;
    if (!c.majority_since) c.majority_since = now_;
    const bool more = !others_.has_heard_leader() && c.opinions.size() + 1 < known.members.size();
    if ((!all_said || more) && !late && now_ - *c.majority_since < opinion_grace) return;
    // R16: a nearby majority must not outrun a distant standby that has more WAL.
    const auto is_under_way = [&](node_id id) {
        const member* m = known.find(id);
        return m != nullptr && m->role == node_role::data && id != known.leader &&
               out_.speeds().round_trip(id) > duration::zero();
    };
    const auto& unsent = others_.unsent();
    const bool gets_all_wal = unsent && unsent->at == known.leader &&
                              (c.position >= unsent->end || eligibility_.worth_salvaging());
    if (!late && !known.sync && !gets_all_wal && std::ranges::any_of(unanswered(c), is_under_way))
        return;
    if (!late && preference_.misses_last_primary(c, known)) return;
    if (known.switchover && !standing_.is_asked() && durable_.is_closed(others_.newest().under) &&
        others_.without_leader() < target_allowance(out_.speeds(), *known.switchover))
        return standing_.fail("waiting for the target of the switchover",
                              durable_.name_of(known.switchover->to), first_wait);
    if (const node_id other =
            better_after_fetch(known, preference_.contenders(c, known), config_.id);
        other != 0 && !standing_.is_asked() &&
        standing_.yield(other, catch_up_limit + out_.speeds().for_vote(other),
                        c.opinions.at(other).fetches))
        return;
    if (in_force(rule::prevote)) {
        if (const auto better = preference_.better_candidate(c)) {
            standing_.defer();
            // Together, the deferrals outlast the longest backoff of the other node.
            return standing_.fail("waiting for a better candidate", *better,
                                  std::chrono::milliseconds(150));
        }
    }
    // Includes the reports of the others about the last primary. A node that has not answered yet
    // may have the missing WAL.
    if (const auto why = eligibility_.why_not_candidate()) {
        if (!all_said && !late) return;
        return standing_.fail(*why, first_wait);
    }
    if (const auto why = eligibility_.why_short(known, c.position)) {
        if (!all_said && !late) return;
        return standing_.fail(why->reason, why->details, first_wait);
    }
    if (const auto missed = preference_.worth_waiting_for(c)) {
        standing_.forget_failures();  // a backoff would outlast the report that it waits on
        return standing_.fail(*missed, first_wait);
    }
    freeze_self(c);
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
    const cluster_state known = c.newest(durable_).value;
    if (count_votes(known, silent) != tally::won) return false;
    // It would be of no use if too few of S agreed to the election that follows.
    if (count_.needs_sync_quorum(known) && count_sync(*known.sync, silent) != tally::won)
        return false;
    fencing_.run(closed);
    return true;
}

// --- the promises (R5) --------------------------------------------------------------------------

void election::judge_promises() {
    auto* c = candidate();
    if (c == nullptr || c->at != candidacy::phase::preparing) return;
    if (!out_.is_durable(voter_.promise_write()) && in_force(rule::durable_before_answer)) {
        // A disk that is only slow is waited for: the next attempt would wait behind this write.
        if (!out_.disk_ok())
            standing_.fail("its state directory is not writable", first_wait);
        else if (now_ >= c->deadline + durable_.state()->settings.lease_duration +
                             out_.speeds().for_own_disk())
            standing_.fail("writes to its state directory are hanging", first_wait);
        return;
    }
    // The requests have only just left.
    if (!std::exchange(c->sent, true)) {
        c->asked_at = now_;
        c->deadline = now_ + promise_limit;
    }
    // R5: the voters are those of the newest value among the promises, looked at again after each.
    accepted_value basis = newest_of(c->promises, durable_.accepted);
    basis.value = mandate_.without_lost(basis.value);
    const auto [outcome, lacks, needs_all] = count_.promises(*c, basis.value);
    if (outcome == tally::won) return win(*c, basis);
    // A new ballot would cost a slow voter another write. The repetition keeps rivals back, and
    // lets a node that has refused reconsider.
    if (outcome == tally::pending && now_ >= c->deadline && now_ < answers_due(*c) &&
        !others_.leader_claims())
        return request_promises(*c);
    // A node reported a newer value and has not promised yet. The S of the newer value decides.
    if (outcome == tally::lost && now_ < c->deadline && basis.older_than(c->newest(durable_)))
        return;
    if (outcome == tally::lost || now_ >= c->deadline) {
        std::string reasons;
        for (const auto& [id, p] : c->promises)
            if (!p.promised)
                reasons += (reasons.empty() ? "" : "; ") + durable_.name_of(id) + ": " + p.reason;
        standing_.fail(fmt::format("the election for term {} failed: {}", c->under.term, lacks),
                       reasons, first_wait);
    }
}

// A leader that is being removed would have no vote, and vanish with the next switchover.
void election::keep_as_member(cluster_state& value) {
    const auto me = std::find_if(value.members.begin(), value.members.end(),
                                 [&](const member& m) { return m.id == config_.id; });
    if (me == value.members.end() || !me->leaving) return;
    me->leaving = false;
    out_.say(severity::warning, "node_kept",
             "removal of this node was cancelled because it has been elected primary");
}

void election::record_win(const candidacy& c, const cluster_state& before, timeline_id timeline) {
    election_record& won = last_won_.emplace(election_record{before, timeline, c.position});
    won.may_have_restored = server_.may_have_restored;
    won.last_primary = before.leader;
    if (const auto& primary = others_.last_primary()) {
        won.last_primary = primary->leader;
        won.last_heard = primary->at;
    }
    const auto promise = c.promises.find(won.last_primary);
    if (const auto& unsent = others_.unsent(); unsent && unsent->at == won.last_primary)
        won.last_wal = unsent->end;
    else if (promise != c.promises.end() && promise->second.promised && !promise->second.unsure &&
             !promise->second.shrunk_from.end.valid())
        won.last_wal = promise->second.position;
    won.known_loss = eligibility_.known_loss();
    won.cause = voter_.end_of_lease();
    won.requested = standing_.is_asked();
    won.accepted_loss = standing_.accepts_loss() || mandate_.forces_quorum();
    won.ranking = preference_.contenders(c, before);
    won.rule_verified = durable_.written && durable_.written->verified &&
                        durable_.written->under.node == won.last_primary;
}

// R54. A received position at a page boundary may lie inside a record.
std::optional<lsn> election::replay_target(const cluster_state& basis,
                                           const wal_position& own) const {
    if (standing_.waives_missing_wal() || !in_force(rule::replays_before_promotion))
        return std::nullopt;
    if (is_record_end(own.end)) return own.end;
    return basis.sync ? locate(basis, durable_.confirmed.last).counts.end : lsn{};
}

// R58: the last primary continues its timeline, as it does under a higher ballot (R11).
void election::resume(const candidacy& c, cluster_state value, const cluster_state& previous) {
    standing_.settle();
    out_.say(severity::notice, "elected",
             fmt::format("{} was elected primary again for term {}, and continues on timeline {}",
                         durable_.name_of(config_.id), c.under.term, c.position.timeline),
             {{"position", to_string(c.position)}});
    leader_.be_elected_again(c.under, c.attempt, std::move(value), previous);
    mandate_.end();
}

void election::win(const candidacy& c, const accepted_value& basis) {
    cluster_state value = basis.value;
    auto why = eligibility_.why_not_by(basis, c.position);
    if (!why) why = eligibility_.why_short(value, c.position);
    if (why) return standing_.fail(why->reason, why->details, first_wait);
    const std::optional<lsn> reach = replay_target(value, c.position);
    const bool resumes = postgres_.awaits_lease(value);
    value.leader = config_.id;
    ++value.version;
    value.paused.reset();      // only an operator's override gets here with one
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
    if (resumes) return resume(c, std::move(value), basis.value);
    const timeline_id next = next_timeline(with_lost.value, c.opinions, c.promises,
                                           mandate_.forces_quorum() ? config_.id : 0);
    record_win(c, basis.value, next);
    const std::uint64_t lost = eligibility_.known_loss();
    value.timelines.push_back({next, c.position.timeline, c.position.end, c.under, false,
                               postgres_.unproven_by(basis.value),
                               value.sync && !standing_.waives_missing_wal()});
    if (value.timelines.size() > timelines_max)
        value.timelines.erase(value.timelines.begin(), value.timelines.end() - timelines_max);
    std::vector<std::pair<std::string, std::string>> evidence;
    for (const auto& [id, p] : c.promises)
        evidence.emplace_back(durable_.name_of(id), p.promised ? "promised" : p.reason);
    evidence.emplace_back("position", to_string(c.position));
    // R25: q other members of S, or all data nodes, have promised and are not ahead. So no node has
    // WAL that this one lacks.
    postgres_.trust_data();
    // Its promotion may take a number that a later election assigns to its former source (R26).
    postgres_.note_source(0, c.position.timeline);
    standing_.settle();
    postgres_.leave_old_era();
    std::string text =
        fmt::format("{} was elected primary for term {} because {}", durable_.name_of(config_.id),
                    c.under.term, voter_.end_of_lease());
    if (lost > 0) {
        text += fmt::format("; at least {} of the previous primary's WAL is missing",
                            format_size(lost));
        evidence.emplace_back("lost_bytes", std::to_string(lost));
    }
    out_.say(severity::notice, "elected", std::move(text), std::move(evidence));
    leader_.be_elected(c.under, c.attempt, std::move(value), reach, basis.value);
    mandate_.end();  // only now: the promotion notes whether an operator chose this node (R42)
}

}  // namespace repld
