// The present role of a node, and when it may stand for election by itself (R19, failover_limit).
// The parts for a candidate and a leader keep their own data.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <string>
#include <utility>

#include "core/node/outbox.hpp"

namespace repld {

class standing {
public:
    explicit standing(outbox& out) : out_(out) {}

    [[nodiscard]] bool stands() const { return is_ == role::candidate; }
    [[nodiscard]] bool leads() const { return is_ == role::elected || is_ == role::leader; }
    // Elected, and from its promotion on until it is certainly stopped its server may be writable.
    [[nodiscard]] bool may_write() const { return is_ == role::leader; }
    void follow() { is_ = role::follower; }
    void stand() { is_ = role::candidate; }
    void be_elected() { is_ = role::elected; }
    void lead() { is_ = role::leader; }
    // A promise to another node ends a candidacy, but not a lead.
    void give_way();

    // --- when it stands
    [[nodiscard]] bool waits() const { return out_.now() < not_before_; }
    void wait(duration length) { not_before_ = out_.now() + length; }
    void wait_at_least(duration length) {
        not_before_ = std::max(not_before_, out_.now() + length);
    }
    // Another attempt has failed: the waiting grows, up to a second and a half. `details` may
    // change with every attempt: a new `reason` is logged at once, new details from time to time.
    void fail(std::string reason, const std::string& details, duration wait);
    void fail(std::string reason, duration wait) { fail(std::move(reason), {}, wait); }
    // There is a leader to follow, or this node has become it.
    void settle();
    void forget_failures() { failed_ = 0; }
    // A person wants it to, so that manual failover, failover_limit and a failed promotion do not
    // count.
    void ask_until(boot_time end) {
        asked_until_ = end;
        patient_until_ = std::min(end, out_.now() + patience);
        with_loss_ = insists_ = waives_ = stopped_fetching_ = false;
        fetches_.clear();
        must_reach_ = {};
    }
    // R43: that person has not agreed to give up the WAL before this position.
    void keep_up_to(const wal_position& end) { must_reach_ = end; }
    [[nodiscard]] wal_position must_reach() const {
        return is_asked() && !waives_ ? must_reach_ : wal_position{};
    }
    void accept_loss(bool accepted) { with_loss_ = accepted; }
    [[nodiscard]] bool is_asked() const { return out_.now() < asked_until_; }
    [[nodiscard]] boot_time asked_until() const { return asked_until_; }
    // That person prefers waiting for a silent node to losing commits that only it has.
    [[nodiscard]] bool is_patient() const { return out_.now() < patient_until_ && !with_loss_; }
    // That person does without data nodes that are silent (R25).
    [[nodiscard]] bool accepts_loss() const { return with_loss_ && is_asked(); }
    // That person wants no other node: priority 0 and a removal under way do not count either.
    void insist(bool insists) { insists_ = insists; }
    [[nodiscard]] bool is_insisted_on() const { return insists_ && is_asked(); }
    // R43: the operator accepts that acknowledged commits may be missing on this node.
    void waive() { with_loss_ = insists_ = waives_ = true; }
    [[nodiscard]] bool waives_missing_wal() const { return waives_ && is_asked(); }
    // R43: a standby whose WAL cannot be fetched must not block that promotion.
    void count_fetch(node_id source, wal_position from) {
        if (from != fetched_from_) fetches_.clear();
        fetched_from_ = from;
        ++fetches_[source];
    }
    [[nodiscard]] bool gives_up_on(node_id source, wal_position from) const {
        return waives_missing_wal() && from == fetched_from_ && fetches_.contains(source) &&
               fetches_.at(source) >= fetches_max;
    }
    // Of two equals the preferred one goes first, but not for ever.
    [[nodiscard]] bool is_polite() const;
    void defer() { ++deferred_; }
    // R37: an unfit or slow candidate gives `to` this much time to take over, counted from the
    // first call, and waits while that node `fetches`. True: the candidacy has ended for now.
    bool yield(node_id to, duration time, bool fetches);
    // R16: until there is a leader, or an operator asks.
    void stop_fetching() { stopped_fetching_ = true; }
    [[nodiscard]] bool fetches() const { return !stopped_fetching_; }
    // R37: true once for each loss of the leader. During a fetch this node gives no promise.
    bool may_fetch_from_rival() { return !std::exchange(fetched_from_rival_, true); }

    // Why it is not the leader, for people.
    [[nodiscard]] const std::string& reason() const { return reason_; }
    void explain(std::string why) {
        failure_ = why;
        reason_ = std::move(why);
    }

    // --- its own promotion failed: others come first for a while
    void step_back();
    [[nodiscard]] bool steps_back() const { return out_.now() < promote_not_before_; }
    void be_promoted();
    void forget_failed_promotions() { promote_failures_ = 0; }

    // --- failover_limit
    void count_failover();
    void forget_failovers() { failovers_.clear(); }
    // How long no further automatic failover is allowed. Precondition: a value has been accepted.
    [[nodiscard]] duration failovers_rest() const;
    [[nodiscard]] std::size_t failovers_lately() const;

    void wake(alarm& next) const { next.at(not_before_); }

private:
    enum class role { follower, candidate, elected, leader };
    static constexpr duration patience = std::chrono::seconds(10);
    static constexpr unsigned fetches_max = 3;  // without progress

    outbox& out_;
    role is_ = role::follower;
    boot_time not_before_{}, yields_until_{};
    unsigned failed_ = 0, deferred_ = 0;
    boot_time asked_until_{}, patient_until_{};
    bool with_loss_ = false, insists_ = false, waives_ = false;
    bool fetched_from_rival_ = false;
    bool stopped_fetching_ = false;
    wal_position fetched_from_{}, must_reach_{};
    std::map<node_id, unsigned> fetches_;  // attempts from that position, by source
    std::string reason_;
    std::string failure_;  // the same without the details of the last attempt
    boot_time told_{};
    unsigned promote_failures_ = 0;
    boot_time promote_not_before_{};
    std::deque<boot_time> failovers_;
};

}  // namespace repld
