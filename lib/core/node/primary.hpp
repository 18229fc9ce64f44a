// A leader's own PostgreSQL: promoted when that is safe (R5), watched while it leads, and started
// again or given up when it dies.
#pragma once

#include <optional>

#include "core/node/switchover.hpp"

namespace repld {

class primary {
public:
    primary(const node_config& config, outbox& out, standing& role, own_server& postgres,
            const guard_watch& guard, rounds& rounds, reign& reign, commit_rules& rules,
            const switchover& switchover);

    // A lead begins.
    void begin();
    // As in promote_server.
    void replay_up_to(std::optional<lsn> reach) { reach_ = reach; }
    // R58
    void start_instead_of_promoting() { resumes_ = true; }
    // Waits until the value is accepted and the lease is longer than a promotion takes.
    void promote_when_safe();
    // True when it has been promoted.
    bool promoted(const server_task_done& e);
    // Where the promotion left the parent's timeline, and the number that it took.
    [[nodiscard]] const wal_position& fork() const { return fork_; }
    [[nodiscard]] timeline_id timeline() const { return timeline_; }

    // R42: a promotion that has waited so long for its commit rule is not abandoned yet.
    [[nodiscard]] bool outwaits_rule_change(duration waited) const;

    // After each look at it. True when it is the writable primary that it should be.
    bool look();
    void started_again(const server_task_done& e);

private:
    void restart_in_place();
    void await_recovery();
    void await_answer();
    void judge_death();
    void await_return();
    void resume();
    void start_again();
    void yield_to_faster();
    [[nodiscard]] bool yield_stalled_commits();
    [[nodiscard]] bool is_available(const member& m) const;
    // R42: a standby that the others would elect by themselves, and that has at least the WAL up
    // to `least`, or else lacks no more than max_lag. Of several the one with the least to replay.
    [[nodiscard]] std::optional<node_id> fastest_alternative(
        const std::optional<wal_position>& least, bool with_own_vote = false) const;
    // There is one, and it would be writable before so much time has passed.
    [[nodiscard]] bool has_alternative_within(duration time) const;

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    standing& standing_;
    own_server& postgres_;
    const server_observation& server_;
    const guard_watch& guard_;
    rounds& rounds_;
    reign& reign_;
    commit_rules& rules_;
    const switchover& switchover_;

    boot_time promoting_since_{};
    bool requested_ = false;  // an operator chose this node
    bool yielded_ = false;    // since its last promotion: the faster node may not get elected
    boot_time promoted_at_{};
    wal_position fork_{};
    std::optional<lsn> reach_{};
    timeline_id timeline_ = 0;  // if not the one that the election assigned
    bool retries_ = false;      // the promotion waits until the register has that number
    bool asks_archive_ = true;
    bool resumes_ = false;          // R58: it is started, not promoted
    bool starts_unlogged_ = false;  // R58: its last start was from a clean shutdown with such rows
    boot_time unknown_since_{};     // since when it does not answer; 0: it does
    boot_time
        recovering_since_{};   // since when it recovers from a crash of its own; 0: it does not
    boot_time advanced_at_{};  // when its recovery or shutdown was last seen to advance
    boot_time crashed_at_{};   // when its postmaster died last under a lease that goes on
    boot_time away_since_{};   // since when its unit has it stopped (R32); 0: it does not
};

}  // namespace repld
