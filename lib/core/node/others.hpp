// Everything that this node has heard of the others: the leader that it follows (R18), which nodes
// answer, newer values, and a pause that prevents elections (R34).
#pragma once

#include <map>
#include <optional>

#include "core/node/outbox.hpp"

namespace repld {

// The leader that a node follows (R18).
struct contact {
    ballot under{};
    node_id leader = 0;
    leader_report report;
    version_number version = 0;
    boot_time at{};
};

// R35: WAL of a dead primary that may never have been sent.
struct unsent_wal {
    node_id at = 0;
    wal_position end{};
    bool tried = false;
};

class others {
public:
    explicit others(outbox& out) : out_(out), durable_(out.durable()) {}

    void hear(node_id from) { heard_[from] = out_.now(); }
    // Since when; nothing: it has not been heard since the start.
    [[nodiscard]] std::optional<duration> silent_for(node_id id) const;

    // --- the leader
    [[nodiscard]] const std::optional<contact>& leader() const { return contact_; }
    // True when it is another lead than before.
    bool follow(const contact& now);
    // The last contact with a leader whose server was writable.
    [[nodiscard]] const std::optional<contact>& last_primary() const { return last_primary_; }
    // The time of that contact; the start, if there was none.
    [[nodiscard]] boot_time primary_heard_at() const {
        return last_primary_ ? last_primary_->at : started_;
    }
    void forget_leader() { contact_.reset(); }
    // Since the last message of any leader, this node included, or the start.
    [[nodiscard]] duration without_leader() const { return out_.now() - led_at_; }
    // R36: the last primary is likely to return. No leader has been heard since this daemon
    // started, or the last one announced the shutdown of its host.
    [[nodiscard]] bool expects_primary() const { return expects_primary_; }
    void hear_shutdown() { expects_primary_ = true; }
    // The last node that claimed to lead, whether this node follows it or not: no node stands for
    // election against a leader that is alive.
    void hear_claim(const ballot& under);
    [[nodiscard]] bool leader_claims() const;
    [[nodiscard]] node_id claims() const { return claimed_leader_; }
    // Nothing has come from `id` since about the last claim. Precondition: it has been heard.
    [[nodiscard]] bool fell_silent_as_leader(node_id id) const;
    // Before that, silence says little: without a leader a node may send nothing for seconds.
    [[nodiscard]] bool has_heard_leader() const { return claimed_at_ != boot_time{}; }
    // Only a leader whose accept or heartbeat carried a ballot not below the promise; 0: nobody.
    [[nodiscard]] node_id leader_to_follow() const;
    // Whether the newest value of that leader has been accepted here. Precondition: there is one.
    [[nodiscard]] bool knows_its_value() const;
    void forget_closed(const ballot& closed);

    // WAL that the last leader may not have sent. It is void after a later election.
    void hear_unsent(const unsent_wal& told);
    [[nodiscard]] const std::optional<unsent_wal>& unsent() const { return unsent_; }
    // A source that did not give it in time would hold up the next attempt as well.
    void ask_no_more_for_unsent();
    // R35: the last primary recovers, or has recovered with more WAL than this node. That report
    // stands in for its next answer, for as long as a salvage may stall.
    void expect_wal(bool expected) {
        expects_wal_until_ = expected ? out_.now() + salvage_stall_limit : boot_time{};
    }
    [[nodiscard]] bool expects_wal() const { return out_.now() < expects_wal_until_; }

    // --- the newest value that others told of and that this node has not accepted
    void hear_value(const accepted_value& told);
    [[nodiscard]] const std::optional<accepted_value>& shown() const { return shown_; }
    // That value or the accepted one, whichever is newer. Precondition: one has been accepted.
    [[nodiscard]] const accepted_value& newest() const {
        return shown_ && durable_.accepted->older_than(*shown_) ? *shown_ : *durable_.accepted;
    }
    // R60: that value, of which this node gets no copy, no longer lists it.
    void hear_removal(const value_mark& by) { removed_by_ = by; }
    // By the newest value that it has heard of. Precondition: one has been accepted.
    [[nodiscard]] bool says_removed(node_id own) const;

    // --- pauses
    void hear_pause(const ballot& under) { seen_pause_of_ = under; }
    void hear_no_pause(const ballot& under);
    // The paused leader of that ballot is known to be fenced.
    void pass_pause(const ballot& of) { past_pause_of_ = of; }
    [[nodiscard]] bool pause_forbids(const accepted_value& newest_value) const;
    [[nodiscard]] bool overrides_pause() const {
        return !past_pause_of_.none() && !pause_forbids(newest());
    }
    [[nodiscard]] node_id paused_leader() const;
    // The highest term of that leader that this node knows to be paused; 0: none.
    [[nodiscard]] term_number paused_term_of(node_id leader) const;

    // R41: true also for a while after a start, until a link is up and could carry a notice.
    [[nodiscard]] bool later_era_answers() const {
        return out_.now() - later_era_at_ < std::chrono::seconds(10);
    }
    void hear_later_era() { later_era_at_ = out_.now(); }
    // Everything but who answers: this node's era is over (R41).
    void forget_era();
    // This node enters another cluster.
    void forget();

private:
    outbox& out_;
    const durable_state& durable_;
    std::map<node_id, boot_time> heard_;
    std::optional<contact> contact_;
    std::optional<contact> last_primary_;
    boot_time started_ = out_.now();
    boot_time led_at_ = out_.now();
    bool expects_primary_ = true;
    boot_time later_era_at_ = out_.now();
    node_id claimed_leader_ = 0;
    boot_time claimed_at_{};
    std::optional<unsent_wal> unsent_;
    boot_time expects_wal_until_{};
    std::optional<accepted_value> shown_{};
    value_mark removed_by_{};
    ballot seen_pause_of_{};  // the ballot of the newest paused value that others have told of
    ballot past_pause_of_{};
};

}  // namespace repld
