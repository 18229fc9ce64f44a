// The rounds between a leader and its voters. The leader sends one proposed value at a time (R3).
// The answers say which nodes have accepted it and how long the lease lasts (R8).
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/node/lease.hpp"
#include "core/node/pause_record.hpp"
#include "core/node/voter.hpp"

namespace repld {

class rounds {
public:
    rounds(const node_config& config, outbox& out, const standing& role, const own_server& postgres,
           const guard_watch& guard, const voter& votes, pause_record& pause);

    // --- the ballot
    void begin(const ballot& under, nonce attempt, cluster_state first_value);
    // R11: the same leader goes on under a higher one, with this value first.
    void renew(const ballot& under, nonce attempt, cluster_state first_value);
    [[nodiscard]] const ballot& under() const { return under_; }
    [[nodiscard]] boot_time since() const { return lease_.begun(); }

    // --- the value
    [[nodiscard]] const std::optional<cluster_state>& committed() const { return committed_; }
    [[nodiscard]] const std::optional<cluster_state>& proposal() const { return proposal_; }
    [[nodiscard]] const cluster_state& sent_value() const;
    // The members of every value in use.
    [[nodiscard]] std::vector<node_id> everybody() const;
    // `requests`: the requests that its commit answers.
    void propose(cluster_state next, std::vector<std::uint64_t> requests);
    void answer_at_commit(std::uint64_t request) { requests_ = {request}; }
    void check_committed();
    // Another node may still commit the proposal.
    void leave_open(const std::string& why);

    // --- the rounds
    void send_round(const std::vector<node_id>& to);
    void send_round_to_all();
    // The periodic one. Those who want few (node_config::wants_few_rounds) are left out until
    // few_rounds_interval() has passed since their last answer, unless they are needed.
    void send_due_round();
    // They get it all the same when it finds no majority without them.
    void ask_left_out();
    void send_extra(node_id to);
    [[nodiscard]] bool round_is_due() const { return now_ >= next_round_; }
    // Somebody waits for its answers, so it goes to all.
    void send_next_round_at(boot_time when);
    void send_next_round_by(boot_time when);
    // True when that node lacks the newest value.
    bool hear(node_id from, const grant_answer& m);
    void forget(node_id member) { lease_.forget(member); }
    [[nodiscard]] boot_time majority_answered_at() const;
    [[nodiscard]] bool answered_lately(node_id id) const;
    [[nodiscard]] bool majority_answered_lately(const voter_set& voters) const;

    // --- the lease
    [[nodiscard]] std::optional<boot_time> lease_end() const;
    // How long before the end of the lease PostgreSQL is stopped. The guard's deadline is as much
    // earlier.
    [[nodiscard]] duration margin() const;
    [[nodiscard]] duration guard_margin() const { return margin() / 2; }
    // How much of the lease must be left to make a server writable.
    [[nodiscard]] duration least_lease() const {
        return margin() + sent_value().settings.time_to_renew();
    }
    // The lease of the previous ballot lasts until the new ballot has a majority.
    void carry_lease(boot_time end) { lease_.begin(now_, end); }
    [[nodiscard]] bool is_carried() const { return lease_.carried() != boot_time{}; }
    // R12: the clocks of this host jumped.
    void distrust_lease();
    void trust_lease() { lease_.be_patient_until({}); }
    void be_patient_until(boot_time end) { lease_.be_patient_until(end); }
    [[nodiscard]] bool is_patient() const { return lease_.patience() > now_; }

    // --- the report about the leader's server: it is writable, and the value has the fork of its
    // timeline. Then the others may follow.
    void lead(bool leads) { leads_ = leads; }
    void see_writable(bool seen) { writable_ = seen; }
    [[nodiscard]] bool is_writable() const { return writable_; }
    void list_fork(bool listed) { fork_listed_ = listed; }
    [[nodiscard]] bool has_fork() const { return fork_listed_; }

    // --- R25: whether a member's flushed WAL counts for S
    [[nodiscard]] bool data_counts(node_id id) const;
    [[nodiscard]] nonce voided(node_id id) const { return lease_.voided(id); }

    // --- R37, R42: a member's standby, by its last answer
    struct standby_report {
        duration replay_time{};
        std::optional<wal_position> position{};  // as in grant_answer
        unsigned slot_readiness = 0;
        fitness fit = fitness::unknown;
        timeline_id shown = 0;
        bool stops = false;
        timeline_id strayed = 0;
        bool cannot_promise = false;
        bool operation_runs = false;
        bool withholds = false;
        wal_position lost{};
        bool is_standby = false;
        bool cannot_confirm = false;
    };
    [[nodiscard]] standby_report report_of(node_id id) const;
    [[nodiscard]] bool has_answered(node_id id) const { return reports_.contains(id); }
    // R42: the nodes that answer could hold an election without this one, or with its vote.
    [[nodiscard]] bool others_can_elect(bool with_own_vote = false) const;

    // --- R20, R28: the commit rule
    void see_rule(bool verified) { verified_ = verified; }
    // R27: standbys that no longer count as confirming, although their walsenders may remain.
    void see_failing(node_set standbys);
    void see_confirmed(const wal_position& end) { confirmed_ = std::max(confirmed_, end); }  // R54
    // No majority will be left when the voters have carried out their announced stops.
    [[nodiscard]] bool stops_cost_majority() const;
    // Lets them go.
    void confirm_stops();

    void wake(alarm& next) const;

private:
    void plan_next_round();
    [[nodiscard]] bool can_leave_out(node_id id) const;
    [[nodiscard]] bool has_majority_without_them() const;
    [[nodiscard]] leader_report report() const;
    [[nodiscard]] bool lacks_standbys() const;

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    const standing& standing_;
    const server_observation& server_;
    const guard_watch& guard_;
    const voter& voter_;
    pause_record& pause_;

    ballot under_{};
    nonce attempt_ = 0;
    std::uint64_t ballot_write_ = 0;
    lease lease_;
    std::map<node_id, standby_report> reports_;
    std::optional<cluster_state> committed_;  // the newest that a majority accepted in this reign
    std::optional<cluster_state> proposal_;   // sent, not committed yet
    std::vector<std::uint64_t> requests_;     // answered by the commit of that one
    boot_time next_round_{};
    bool next_to_all_ = false;       // the next periodic round
    std::vector<node_id> left_out_;  // until it has a majority
    boot_time left_out_until_{};
    bool leads_ = false, writable_ = false, fork_listed_ = false, verified_ = false;
    node_set may_stop_, failing_;
    wal_position confirmed_{};
};

}  // namespace repld
