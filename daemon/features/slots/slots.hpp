// repld's replication slots: on every data node for every other, so that the next primary has
// kept the WAL that the others need. Also runs the failover of all other slots.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "api/server_facts.hpp"
#include "features/slots/slot_hold.hpp"
#include "features/slots/slot_limits.hpp"
#include "features/slots/slot_promotion.hpp"
#include "features/slots/slot_publisher.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

class slot_keeper {
public:
    explicit slot_keeper(const node_services& services);
    // Precondition: a data node. Only release() may be called on a witness.
    void add_jobs(scheduler& jobs);
    void soon() {
        upkeep_job_.wake();
        failover_job_.wake();
    }
    void add_commands(command_table& table);
    [[nodiscard]] slot_follower& follower() { return follower_; }
    [[nodiscard]] slot_promotion& promotion() { return promotion_; }
    [[nodiscard]] slot_publisher& publisher() { return publisher_; }
    [[nodiscard]] const slot_publisher& publisher() const { return publisher_; }
    // Called at the end of the daemon: without repld a server must not keep WAL for ever. The next
    // daemon makes the slots again at the same position.
    task<void> release();

    // One for a host that joins, from now on; it is kept until that is a member.
    task<result<void>> make_for(node_id joiner, nonce identity);
    // The host gave up before it copied anything, so the WAL is not needed.
    task<result<void>> drop_for(node_id joiner, nonce identity);
    void has_joined(node_id joiner) { joiners_.erase(joiner); }
    // Adds what only this daemon knows: the slots that it creates next, copies, polled slots.
    void annotate(api::server_facts& facts) const;
    // To be called before the slot of a former member is dropped. Otherwise logical subscribers
    // would wait for it.
    task<void> forget_synchronized();
    void recall_joiners();

    [[nodiscard]] bool is_copy(const std::string& slot) const { return store_.record().owns(slot); }
    // Makes a slot of this standby repld's copy of the primary's. False: it was not recorded.
    task<bool> adopt_copy(std::string slot);
    [[nodiscard]] bool awaits_acknowledgement() const { return !store_.record().at_risk.empty(); }
    [[nodiscard]] bool has_consumers() const { return !store_.record().logical.empty(); }
    // The cluster is dissolved: drops the copies, and resets the parameters of slot failover.
    task<result<void>> end_failover();

    // This node has left the cluster, so repld removes its traces from the server.
    // Returns the traces that it could not remove.
    task<std::string> let_server_go();

private:
    [[nodiscard]] std::vector<std::string> wanted() const;
    [[nodiscard]] std::vector<std::string> coming() const;
    [[nodiscard]] bool is_up() const;
    task<void> keep_up();
    task<void> follow_role();
    task<void> run_failover();
    [[nodiscard]] std::map<std::string, lsn> received_positions(const cluster_state& s) const;
    void report_overrun_delays(const cluster_state& s);
    task<void> maintain(cluster_state s);
    task<bool> enforce_retention(std::uint64_t bytes);
    void report_lost(const postgres::observation& before);
    task<void> apply_standby_settings();
    [[nodiscard]] bool is_let_go() const;
    task<result<void>> drop_left();

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    scheduler::handle upkeep_job_;
    scheduler::handle failover_job_;
    bool may_have_joiners_ = false;  // that the previous daemon has admitted
    slot_store store_;
    slot_follower follower_;
    slot_holder holder_;
    slot_promotion promotion_;
    slot_publisher publisher_;
    slot_limits limits_;
    bool failed_ = false;  // the last round
    struct admitted_host {
        boot_time until{};
        std::optional<nonce> identity{};  // nothing: the previous daemon has admitted it
    };
    std::map<node_id, admitted_host> joiners_;  // their slots are kept until they are members
    std::set<std::string> left_;                // in use when this server was let go
    pid_t tried_in_ = 0;                        // the postmaster
    std::vector<std::string> tried_;            // to make in it
    bool letting_go_ = false;
};

}  // namespace repld
