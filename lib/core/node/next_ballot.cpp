#include "core/node/next_ballot.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/promises.hpp"
#include "core/quorum.hpp"

namespace repld {

namespace {

constexpr duration again_limit = std::chrono::milliseconds(500);

}  // namespace

next_ballot::next_ballot(const node_config& config, outbox& out, const own_server& postgres,
                         const guard_watch& guard, voter& votes, rounds& rounds, reign& reign,
                         const identity& identity)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      server_(postgres.seen()),
      guard_(guard),
      voter_(votes),
      rounds_(rounds),
      reign_(reign),
      identity_(identity) {}

void next_ballot::begin(const ballot& highest_seen) {
    asked_.reset();
    not_before_ = {};
    highest_seen_ = highest_seen;
}

void next_ballot::see(const ballot& promised) {
    highest_seen_ = std::max(highest_seen_, promised);
}

bool next_ballot::is_needed() const {
    return highest_seen_ > rounds_.under() && in_force(rule::prepare_again);
}

// R53: a new ballot helps only against a refusal, and would cost a slow voter another write.
void next_ballot::repeat_or_give_up() {
    if (!asked_ || now_ < asked_->repeat_at) return;
    const bool refused = std::ranges::any_of(
        asked_->promises, [](const auto& each) { return !each.second.promised; });
    const bool late = now_ - asked_->since >= again_limit + out_.speeds().for_any_vote();
    if ((refused && late) || std::max(highest_seen_, durable_.promise.to) > asked_->under)
        return asked_.reset();
    request_promises();
}

void next_ballot::request_promises() {
    asked_->repeat_at = now_ + again_limit;
    out_.post_all(rounds_.everybody(),
                  prepare{asked_->under, asked_->attempt, server_.position.value_or(wal_position{}),
                          guard_.token()},
                  voter_.promise_write());
}

void next_ballot::hear(node_id from, const promise_answer& m) {
    if (!asked_ || m.under != asked_->under || m.attempt != asked_->attempt) return;
    asked_->promises[from] = m;
    judge();
}

void next_ballot::wake(alarm& next) const {
    if (reign_.is_reclaiming()) next.at(not_before_);
    if (asked_) next.at(asked_->repeat_at);
}

void next_ballot::ask() {
    if (asked_ || now_ < not_before_ || !reign_.goes_on()) return;
    if (reign_.is_reclaiming() && !identity_.peers_had_their_say()) return;
    if (config_.role != node_role::data || (!server_.position && !reign_.is_reclaiming())) return;
    const term_number term =
        std::max({durable_.own_term, durable_.promise.to.term, highest_seen_.term}) + 1;
    question next;
    next.under = {term, config_.id};
    next.attempt = out_.random();
    next.since = now_;
    not_before_ =
        now_ + std::chrono::milliseconds(300) + out_.jitter(std::chrono::milliseconds(300));
    if (voter_.refuse_ballot(next.under, guard_.token())) return;
    out_.speeds().note_question(next.attempt);
    voter_.record_promise(next.under, next.attempt);
    promise_answer own;
    own.under = next.under;
    own.attempt = next.attempt;
    own.promised = true;
    own.accepted = durable_.accepted;
    next.promises[config_.id] = std::move(own);
    if (reign_.is_reclaiming())
        out_.say(
            severity::debug, "",
            fmt::format("requesting votes for term {} to remain the primary", next.under.term));
    else
        out_.say(severity::notice, "prepare_again",
                 fmt::format("a voter has moved on to term {}; requesting votes for term {} to "
                             "remain the primary",
                             highest_seen_.term, next.under.term));
    asked_ = std::move(next);
    request_promises();
}

void next_ballot::judge() {
    if (!asked_ || !reign_.goes_on()) return;
    if (!out_.is_durable(voter_.promise_write()) && in_force(rule::durable_before_answer)) return;
    for (const auto& [id, p] : asked_->promises) see(p.promised_to);
    accepted_value basis = newest_of(asked_->promises, durable_.accepted);
    // A value of this reign that is under way is never dropped for another (R3).
    const accepted_value mine{rounds_.under(), rounds_.sent_value()};
    if (basis.older_than(mine)) basis = mine;
    // R20 applies to an elected node. This server never stopped being the primary, so it has every
    // commit that it acknowledged.
    if (basis.under > rounds_.under() && basis.value.leader != config_.id)
        return reign_.stop(fmt::format("{} was elected primary for term {}",
                                       durable_.name_of(basis.value.leader), basis.under.term),
                           now_);
    const auto said = [&](node_id id) {
        const auto it = asked_->promises.find(id);
        if (it == asked_->promises.end()) return ballot_answer::none;
        return it->second.promised ? ballot_answer::yes : ballot_answer::no;
    };
    if (count_votes(basis.value, said) != tally::won) return;
    cluster_state value = basis.value;
    value.leader = config_.id;
    ++value.version;
    // The same server goes on, so the timeline stays its own, under a new ballot.
    rounds_.renew(asked_->under, asked_->attempt, std::move(value));
    asked_.reset();
    reign_.reclaimed();
    out_.say(severity::notice, "prepared_again",
             fmt::format("this node remains the primary in term {}", rounds_.under().term));
    rounds_.send_round_to_all();
}

}  // namespace repld
