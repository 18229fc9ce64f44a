// Which servers would accept this one as a standby? Tried now and then, so that an election can
// prefer a primary that the others can follow. Otherwise a missing line in pg_hba.conf would only
// show after a failover.
#pragma once

#include <set>

#include "probes/due_trials.hpp"
#include "services/services.hpp"

namespace repld {

class follow_trials {
public:
    explicit follow_trials(const node_services& services);
    task<void> run();
    // The nodes that refused this server as a standby.
    [[nodiscard]] const std::set<node_id>& refusing() const { return refusing_; }

private:
    task<void> try_those_due();
    task<void> try_to_follow(node_id id);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    due_trials due_;
    std::set<node_id> refusing_;
};

}  // namespace repld
