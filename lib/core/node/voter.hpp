// This node as a voter: its promises to candidates, and the leases that it grants to leaders. The
// one place where a ballot is refused.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "core/node/guard_watch.hpp"
#include "core/node/others.hpp"
#include "core/node/own_server.hpp"
#include "core/node/standing.hpp"

namespace repld {

// A candidate that lacks promises then gives up, or repeats its request for a slow voter (R53).
inline constexpr duration promise_limit = std::chrono::milliseconds(800);

// A lease that this node granted (R6).
struct grant_record {
    ballot to{};
    nonce token = 0;
    boot_time until{};
};

class voter {
public:
    voter(const node_config& config, outbox& out, standing& standing, own_server& postgres,
          others& others, const guard_watch& guard);

    void hear(const envelope& from, const prepare& m);
    // Precondition of both: a message of the leader that its ballot names.
    void hear(const envelope& from, const accept& m);
    void hear(const envelope& from, const heartbeat& m);

    // The newest round that was refused for the own server's sake.
    void hear_refused();

    // Why a promise to `b` would be refused; nothing: it may pass (R7, R9, R10).
    [[nodiscard]] std::optional<std::string> refuse_ballot(const ballot& b, nonce token) const;
    // R13: certainly in recovery or certainly dead; everything else counts as writable.
    [[nodiscard]] std::optional<std::string> refuse_server() const;
    // R15 and R16, with the position as it is known at this moment.
    [[nodiscard]] std::optional<std::string> refuse_position(const wal_position& theirs,
                                                             const std::optional<waiver>& waived);
    // R15: no candidate would mistake a promise without a position for that of a holder.
    [[nodiscard]] bool may_abstain() const;
    // R25, for a vote with this position. Without one, true would say that it holds nothing.
    [[nodiscard]] bool is_unsure(const std::optional<wal_position>& shown) const {
        return postgres_.is_unsure() && (shown || postgres_.holds_nothing());
    }
    // The number of the write that makes it durable.
    std::uint64_t record_promise(const ballot& to, nonce attempt);
    [[nodiscard]] std::uint64_t promise_write() const { return promise_sequence_; }
    // Messages about its promise and its value may leave after this write.
    [[nodiscard]] std::uint64_t newest_write() const {
        return std::max(promise_sequence_, accepted_sequence_);
    }

    // --- the lease
    [[nodiscard]] bool lease_granted() const { return grant_ && now_ < grant_->until; }
    [[nodiscard]] const std::optional<grant_record>& lease() const { return grant_; }
    // The duration of the next grant.
    [[nodiscard]] duration granted_figure() const;
    // R9
    [[nodiscard]] bool waits_after_start() const { return now_ < wait_until_; }

    // --- R28, R36: the daemon or its host stops in order
    void announce_stop(bool host_ends);
    // The leader is prepared for it, or has had its time.
    [[nodiscard]] bool may_stop() const;

    // --- closed ballots (R10)
    void note_closed(const ballot& closed);
    // Records that the ballot is closed and drops its lease, but no other. True when there was such
    // a lease. The record may wait for a promise, which is written with it, for `patience`.
    bool close(const ballot& closed, const std::string& how, duration patience = {});
    void drop_closed_lease(const std::string& why);
    // For people: how the last lease ended. Precondition: none is granted.
    [[nodiscard]] std::string end_of_lease() const;

    // --- a promise takes a freeze of the own server first (R14)
    [[nodiscard]] bool is_promising() const { return promise_work_.has_value(); }
    [[nodiscard]] bool is_freezing(std::uint64_t task) const {
        return promise_work_ && promise_work_->freeze_task == task;
    }
    [[nodiscard]] std::optional<message_received> frozen(const server_task_done& e);
    // Before anybody asks for a promise: the next one counts on this freeze while it is under way.
    void freeze_early(freeze_server how) { early_freeze_ = postgres_.run(how); }
    [[nodiscard]] bool freezes_early() const {
        return postgres_.doing<freeze_server>() != nullptr && postgres_.task() == early_freeze_;
    }
    // The ballot of a prepare that came during a freeze, if there is one.
    [[nodiscard]] ballot waiting() const { return promise_waiting_ ? waiting_ballot_ : ballot{}; }
    // Handles it.
    void take_waiting();

    // Replaces the accepted value. The caller writes it to disk.
    void adopt(const accepted_value& next);
    void readmit();
    void start_over();
    void wake(alarm& next) const;

private:
    // A promise under way: it takes a freeze and a durable write. `cause` is handled again after
    // the freeze.
    struct promise_work {
        message_received cause;
        ballot to{};
        std::uint64_t freeze_task = 0;
    };

    // The own position at an earlier request of the paused upstream.
    struct position_mark {
        node_id upstream = 0;
        wal_position position{};
        boot_time until{};
    };

    // What is on disk while a later value of the same ballot is being written.
    struct stored_value {
        version_number version = 0;
        duration grant_max{};
    };

    [[nodiscard]] bool held_before_start(node_id candidate, nonce token) const;
    [[nodiscard]] bool shows_token(const prepare& m) const;
    [[nodiscard]] bool is_paused_upstream(node_id candidate) const;
    [[nodiscard]] bool feeds_this_node(const prepare& m) const;
    [[nodiscard]] bool needs_no_position() const;
    [[nodiscard]] bool compares_no_position() const;
    [[nodiscard]] bool does_without_freeze(const server_task_done& failed) const;
    [[nodiscard]] wal_position worth_as_shown(const wal_position& mine) const;
    void answer_prepare(node_id to, const prepare& m, std::optional<std::string> refusal,
                        std::uint64_t after = 0);
    void freeze_for(message_received cause, const ballot& to);
    void drop_promise_work();
    void defer(const envelope& from, const prepare& m);
    [[nodiscard]] bool rejoins_in_vain(node_id leader) const;
    bool raise_promise(const message_received& cause, const ballot& to, nonce attempt, nonce token);
    void accept_value(const accept& m);
    void learn(const envelope& from, const accept& m);
    [[nodiscard]] bool is_learner_of(const ballot& under) const;
    void tell_failover_limit(node_id leader_before);
    bool keep_token(node_id leader, nonce token);
    void grant(node_id leader, const ballot& under, round_number round, nonce token,
               boot_time received, std::uint64_t after);
    void fill_grant(grant_answer& answer, const ballot& under, round_number round) const;
    void refuse_grant(node_id leader, const ballot& under, round_number round, std::string reason);
    void note_written(last_written told);
    void note_contact(const envelope& from, const ballot& under, const leader_report& report,
                      version_number version);

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    standing& standing_;
    own_server& postgres_;
    const server_observation& server_;
    others& others_;
    const guard_watch& guard_;

    boot_time wait_until_;  // R9
    ballot learned_{};      // the lead that it has followed meanwhile
    std::optional<grant_record> grant_;
    std::string dropped_because_;  // the last grant
    boot_time larger_until_;       // R6: grants of the longer duration run until then
    std::pair<ballot, round_number> last_round_{};
    std::optional<promise_work> promise_work_;
    position_mark mark_;
    std::optional<stored_value> stored_;
    std::uint64_t early_freeze_ = 0;  // its task
    ballot unfrozen_for_{};           // R14: it may be promised although the freeze has failed
    std::optional<message_received> promise_waiting_;
    ballot waiting_ballot_{};                                        // of the one above
    std::optional<std::pair<message_received, boot_time>> refused_;  // for the server's sake
    std::optional<boot_time> behind_since_;  // R16: since when candidates behind are refused
    std::uint64_t promise_sequence_ = 0;     // the write that makes the promise durable
    std::uint64_t accepted_sequence_ = 0;    // the write that makes the accepted value durable
    std::optional<boot_time> stops_at_;      // at the latest; nothing: no stop is announced
    std::uint64_t stop_sequence_ = 0;        // the write that records it
    bool host_ends_ = false;
};

}  // namespace repld
