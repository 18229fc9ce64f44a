// A candidacy from its beginning to the promises (R5, R19).
#include "core/node/election.hpp"

#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

constexpr duration look_limit = std::chrono::milliseconds(60);
constexpr duration opinion_limit = std::chrono::milliseconds(300);
constexpr duration freeze_limit = std::chrono::seconds(3);
constexpr duration promise_limit = std::chrono::milliseconds(800);
// Counted from the release. Clients wait meanwhile, so the election then goes on without the WAL.
constexpr duration salvage_limit = std::chrono::milliseconds(1500);
// After a release the next promise comes within this time. A write before it would hold it up.
constexpr duration promise_follows = std::chrono::milliseconds(100);

// Its last look came before the end of its stream, and the freeze under way tells a later position.
// A question is put off until then, as during a candidate's look (R37).
bool still_receives(const voter& votes, const server_observation& server) {
    return votes.freezes_early() && server.streaming;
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
      leaving_(leaving) {}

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
                standing_.fail("could not cut off its own PostgreSQL in time", first_wait);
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
                         "does not try to become the leader: " + *why);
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
    c.deadline = now_ + opinion_limit;
    c.opinions.clear();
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

void election::plan_to_ask_again(candidacy& c) {
    const bool some_lack = std::any_of(c.opinions.begin(), c.opinions.end(),
                                       [&](const auto& each) { return lacks_news(each.second); });
    if (!some_lack || c.again_at) return;
    c.again_at = now_ + c.again_after;
    c.again_after *= 2;
}

void election::ask_again(candidacy& c) {
    if (!c.again_at || now_ < *c.again_at) return;
    c.again_at.reset();
    for (const auto& [id, opinion] : c.opinions)
        if (lacks_news(opinion)) out_.post(id, question_of(c));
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
    c.deadline = now_ + freeze_limit;
    if (auto missing = eligibility_.worth_salvaging()) {
        c.deadline = missing->deadline + freeze_limit;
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
        return standing_.fail("could not cut off its own PostgreSQL", e.text,
                              std::chrono::milliseconds(200));
    postgres_.cut_off(e.position);
    c->position = *e.position;
    if (const auto* salvage = std::get_if<salvage_wal>(&how)) {
        tell_salvaged(*salvage, e);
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

// Precondition: the server's position is the one after it.
void election::tell_salvaged(const salvage_wal& task, const server_task_done& e) {
    REPLD_ASSERT(server_.position.has_value());
    const std::vector<std::pair<std::string, std::string>> evidence{
        {"bytes", std::to_string(e.salvaged)},
        {"position", to_string(*server_.position)},
        {"written", to_string(task.target)}};
    if (e.salvaged > 0)
        out_.say(severity::notice, "salvaged",
                 "salvaged " + format_size(e.salvaged) + " of WAL that " +
                     durable_.name_of(task.source) + " had not sent",
                 evidence);
    if (const std::uint64_t lost = eligibility_.known_loss(); lost > 0)
        out_.say(severity::warning, "salvage_failed",
                 format_size(lost) + " of WAL that " + durable_.name_of(task.source) +
                     " had not sent could not be salvaged" + (e.text.empty() ? "" : ": " + e.text),
                 evidence);
    // Once: a source that did not give it in time would hold up the next attempt as well.
    others_.ask_no_more_for_unsent();
}

void election::caught_up(const server_task_done& e) {
    auto* c = candidate();
    if (c == nullptr || c->at != candidacy::phase::catching_up) return;
    postgres_.cut_off(e.position);
    if (!e.position) return standing_.fail("could not fetch the missing WAL", e.text, first_wait);
    ask(*c);
}

ballot election::next_ballot() const {
    term_number term = std::max({durable_.own_term, durable_.promise.to.term, candidate_.refused});
    for (const auto& [id, opinion] : candidate_.opinions)
        term = std::max(term, opinion.promised.term);
    return {term + 1, config_.id};
}

void election::send_prepare(candidacy& c) {
    c.under = next_ballot();
    c.attempt = out_.random();
    if (const auto refusal = voter_.refuse_ballot(c.under, guard_.token()))
        return standing_.fail("its own voter refuses", *refusal, first_wait);
    c.at = candidacy::phase::preparing;
    c.deadline = now_ + promise_limit;
    const auto written = voter_.record_promise(c.under, c.attempt);
    promise_answer own;
    own.under = c.under;
    own.attempt = c.attempt;
    own.promised = true;
    own.accepted = durable_.accepted;
    own.position = c.position;
    own.voided = in_force(rule::void_in_s) ? durable_.voided : 0;
    own.unsure = postgres_.is_unsure();
    c.promises[config_.id] = std::move(own);
    out_.post_all(electorate(),
                  prepare{c.under, c.attempt, c.position, guard_.token(), mandate_.waived()},
                  written);
    out_.say(
        severity::notice, "election",
        "asks for the lead with ballot " + to_string(c.under) + ", WAL " + to_string(c.position));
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
    if (m.written && in_force(rule::loss_as_others_heard)) out_.change().hear_written(*m.written);
    if (m.newer) others_.hear_value(*m.newer);
    judge_opinions();
}

void election::hear(const envelope& from, const promise_answer& m) {
    auto* c = candidate();
    if (c == nullptr || c->at != candidacy::phase::preparing || m.under != c->under ||
        m.attempt != c->attempt)
        return;
    c->promises[from.from] = m;
    judge_promises();
}

// R10
void election::hear(const envelope& from, const release& m) {
    if (m.closed.node != from.from) return;
    std::string how =
        durable_.name_of(from.from) + " released its lease under ballot " + to_string(m.closed);
    if (m.successor != 0)
        how += ", in favour of " + durable_.name_of(m.successor);
    else if (!m.why.empty())
        how += ": " + m.why;
    const bool covered = voter_.close(m.closed, how, promise_follows);
    note_unsent(m);
    if (m.host_ends && !others_.leader()) others_.hear_shutdown();
    if (auto* c = candidate(); c && c->at == candidacy::phase::asking) plan_to_ask_again(*c);
    if (covered) successor_.hear(m);
}

// Precondition: its ballot is closed here. After a later leader the release changes nothing.
void election::note_unsent(const release& m) {
    if (!m.end || others_.leader() || m.closed.node == config_.id) return;
    // The closed ballot may be higher than the one under which that primary wrote, and even higher
    // than that of the next leader. So the ballot of the primary's own report counts, if there is
    // one.
    const bool known = durable_.written && durable_.written->under.node == m.closed.node;
    out_.change().hear_written({known ? durable_.written->under : m.closed, *m.end});
    others_.hear_unsent({m.closed.node, *m.end, now_ + salvage_limit});
}

}  // namespace repld
