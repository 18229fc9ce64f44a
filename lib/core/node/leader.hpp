// This node as the leader, from its election to the end of its lease: the order of events. The
// parts that get the work decide how it is done.
#pragma once

#include <optional>
#include <string>

#include "core/node/changes.hpp"
#include "core/node/leaving.hpp"
#include "core/node/next_ballot.hpp"
#include "core/node/primary.hpp"
#include "core/node/vote_loans.hpp"
#include "core/node_view.hpp"

namespace repld {

class leader {
public:
    leader(const node_config& config, outbox& out, standing& role, own_server& postgres,
           const others& heard, guard_watch& guard, voter& votes, const identity& identity,
           pause_record& pause, rounds& rounds, reign& reign, leaving& leaving);

    // --- its beginning
    void be_elected(const ballot& under, nonce attempt, cluster_state first_value,
                    std::optional<lsn> reach, const cluster_state& previous);
    // R58: its server is down, and starts as the primary that it was.
    void be_elected_again(const ballot& under, nonce attempt, cluster_state first_value,
                          const cluster_state& previous);
    // The first member of a new cluster.
    void found(std::uint64_t request, cluster_state first_value);
    // R31: the guard killed the previous daemon of this node.
    void take_over();
    // R34: this node is the primary of a paused cluster, and its daemon was restarted. False: it is
    // not.
    bool reclaim_paused();

    // --- events
    // R11: another node says that it leads.
    void hear_claim(const ballot& under);
    void hear(const envelope& from, const grant_answer& m);
    void hear(const envelope& from, const promise_answer& m) { next_.hear(from.from, m); }
    void hear(const envelope& from, const handover_answer& m) { switchover_.hear(from, m); }
    // A member that has just joined or restarted need not wait for the next heartbeat.
    void hear(const link_opened& e);
    void hear_guard(const guard_done& e, bool armed);
    // R12: a clock that jumped voids the lease.
    void hear(const tick& e);
    void look();
    void ended(const server_task& task, const server_task_done& e);
    void time_passes();
    // The state cannot be written, and a pause does not end without that.
    void fail_to_write(const std::string& why);

    // Requests that change the agreed value, also those that waited for it to be free.
    void request(const operator_request& r);

    // For a start of PostgreSQL that is not this daemon's (R32). Precondition: it
    // leads.
    [[nodiscard]] start_verdict may_start(boot_time now) const;
    void show(node_view& v) const;
    [[nodiscard]] bool is_stalled(node_id standby) const { return rules_.is_stalled(standby); }
    void wake(alarm& next) const;

private:
    void begin(reign::phase at, const ballot& under, nonce attempt, cluster_state first_value);
    [[nodiscard]] bool led_before() const;
    void reclaim(boot_time lease);
    void reclaim_unconfirmed(boot_time until);

    [[nodiscard]] std::optional<boot_time> guarded_lease_end() const;
    void check_lease();
    void end_election();
    void after_answers();
    void arm_guard();
    void housekeeping();
    void promoted(const server_task_done& e);
    void rule_changed(const set_commit_rule& task, const server_task_done& e);
    bool complete_voters();
    bool list_fork();

    bool abandon_pause(std::uint64_t request);
    void end_pause(std::uint64_t request);
    void end_pause_armed(bool ok);
    void finish_end_of_pause();
    void go_on_paused(const std::string& why);

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    standing& standing_;
    const own_server& postgres_;
    const server_observation& server_;
    guard_watch& guard_;
    voter& voter_;
    pause_record& pause_;
    rounds& rounds_;
    reign& reign_;
    leaving& leaving_;

    next_ballot next_;
    commit_rules rules_;
    switchover switchover_;
    changes changes_;
    vote_loans loans_;
    primary primary_;
    std::optional<std::pair<boot_time, duration>> last_tick_;
};

}  // namespace repld
