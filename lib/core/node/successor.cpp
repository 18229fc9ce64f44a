#include "core/node/successor.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/node/switchover.hpp"

namespace repld {

namespace {

// How long the others let the successor of a switchover go first.
constexpr duration successor_first = std::chrono::milliseconds(600);
constexpr duration successor_stands = std::chrono::seconds(10);
// After an early freeze, which may have failed.
constexpr duration freeze_again = std::chrono::seconds(1);

}  // namespace

successor::successor(outbox& out, standing& role, const own_server& postgres, const others& heard,
                     voter& votes, const leaving& leaving, const eligibility& eligibility)
    : out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      server_(postgres.seen()),
      leader_(heard.leader()),
      voter_(votes),
      leaving_(leaving),
      eligibility_(eligibility) {}

void successor::hear(const release& m) {
    released_until_ = now_ + successor_first;
    expected_ = false;
    if (m.successor == 0) return;
    // The old primary names the next leader. The others stand for election if that one fails.
    if (m.successor != durable_.id)
        return standing_.wait(successor_first + out_.jitter(successor_first / 2));
    // R53: standbys do not otherwise hear from each other. The envelope has the write time.
    if (out_.speeds().write_time() > duration::zero())
        for (const member& other : durable_.state()->members)
            if (other.id != durable_.id) out_.post(other.id, answer_to({received_, {}}));
    // A person asked for the switchover, so this node stands even where it would not by itself.
    consented_until_ = now_ + successor_first + out_.speeds().for_own_disk();
    standing_.ask_until(std::max(standing_.asked_until(),
                                 now_ + successor_stands + 2 * out_.speeds().for_any_vote()));
}

void successor::hear(const envelope& from, const postmaster_lost& m) {
    if (!leader_ || leader_->leader != from.from || leader_->under != m.under) return;
    ending_ = m.under;
}

bool successor::take_consent() {
    if (!has_consent()) return false;
    consented_until_ = {};
    return true;
}

handover_answer successor::answer_to(const handover_question& m) const {
    handover_answer answer;
    answer.id = m.id;
    answer.position = server_.position;
    if (server_.state != server_state::standby)
        answer.reason = "PostgreSQL is not running as a standby";
    else if (!server_.position)
        answer.reason = "its WAL position is unknown";
    else if (server_.position->timeline != m.checkpoint.timeline ||
             !(server_.position->end > m.checkpoint.end))
        answer.reason = fmt::format("it has received WAL up to {}", to_string(*server_.position));
    else if (const auto why = eligibility_.why_not_candidate(true))
        answer.reason = *why;  // otherwise the cluster would have no candidate afterwards
    answer.ready = answer.reason.empty();
    return answer;
}

void successor::hear(const envelope& from, const handover_question& m) {
    const handover_answer answer = answer_to(m);
    asked_.reset();
    if (answer.ready) {
        received_ = m.id;
    } else {
        // Answered again by the next look, which is sooner than the next question.
        asked_ = open_question{from.from, m, now_ + handover_interval};
        out_.put(observe_now{});
    }
    out_.post(from.from, answer);
}

void successor::look() {
    if (!is_ending()) ending_.reset();  // a later cluster may use the same ballot
    if (!asked_) return;
    const auto asked = *asked_;
    const handover_answer answer = answer_to(asked.question);
    if (answer.ready) {
        received_ = asked.question.id;
        out_.post(asked.by, answer);
    }
    if (answer.ready || now_ >= asked.until) return asked_.reset();
    out_.put(observe_now{});
}

// The primary that this node streams from is stopped for good, and all of its WAL is here or at its
// successor. If the plan is undone, it disappears from the register, and this node follows the
// primary again.
bool successor::is_handed_over() const {
    const cluster_state* s = durable_.state();
    if (s == nullptr || !s->switchover || !leader_ || leader_->leader != s->switchover->from)
        return false;
    return s->switchover->at == switchover_plan::phase::handing_over ||
           s->switchover->id == received_;
}

// R10: before its release the old primary was dead with all walsenders, so a freeze cuts off no WAL
// that could still count. A lease that has only run out proves nothing of that kind: the primary
// may live, and this node may be needed for its commits.
bool successor::is_released() const {
    return expected_ && now_ < released_until_ && !leader_;
}

// Its walsenders have died with the postmaster, or do so now, and that ballot never writes again.
bool successor::is_ending() const {
    return ending_ && leader_ && leader_->under == *ending_;
}

bool successor::makes_room() const {
    return is_released() || is_ending() || is_handed_over();
}

// While the old primary ends or seals its server, or the candidate freezes its own: a node that is
// frozen (R14) by then promises at once.
void successor::freeze() {
    if (leaving_.is_asked() || voter_.is_promising() || standing_.stands()) return;
    const bool streams = leader_ ? server_.upstream == leader_->leader : server_.upstream != 0;
    expected_ = false;
    if (!streams || now_ < not_before_) return;
    not_before_ = now_ + freeze_again;
    // In asynchronous mode WAL that is still on its way may hold acknowledged commits.
    voter_.freeze_early({.drains = is_ending() && !durable_.state()->sync});
}

}  // namespace repld
