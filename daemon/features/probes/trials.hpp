// Which servers would accept this one as a standby? Tried now and then, so that an election can
// prefer a primary that the others can follow. Otherwise a missing line in pg_hba.conf would only
// show after a failover.
#pragma once

#include <map>
#include <set>

#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

// Soon after the start and after a change by an operator, then rarely, since each refusal is a
// line in the log of the other server.
inline constexpr duration trial_interval = std::chrono::minutes(2);
// A refusal makes the other node unfit, so its repair must be noticed soon.
inline constexpr duration retrial_interval = std::chrono::seconds(10);

// Which servers this node tries next. Pure.
class due_trials {
public:
    // The next member after this one comes first, so that not all begin with the same server. A
    // new member is tried by all others, which do not try each other again for it.
    [[nodiscard]] std::vector<node_id> at(const cluster_state& s, node_id self, boot_time now);
    void tried(const member& other, boot_time now, duration next = trial_interval);

private:
    struct trial {
        nonce identity = 0;
        std::string conninfo;
        boot_time next{};
    };
    std::map<node_id, trial> last_;
    cluster_settings settings_{};
};

class follow_trials {
public:
    explicit follow_trials(const node_services& services);
    void add_jobs(scheduler& jobs);
    // The nodes that refused this server as a standby.
    [[nodiscard]] const std::set<node_id>& refusing() const { return refusing_; }

private:
    task<void> try_those_due();
    task<void> try_to_follow(node_id id);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;  // null on a witness
    due_trials due_;
    std::set<node_id> refusing_;
    std::set<node_id> unanswered_;  // their servers did not answer the last trial
};

}  // namespace repld
