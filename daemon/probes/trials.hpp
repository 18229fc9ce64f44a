// Which servers would accept this one as a standby? Tried now and then, so that an election can
// prefer a primary that the others can follow. Otherwise a missing line in pg_hba.conf would only
// show after a failover.
#pragma once

#include <map>
#include <string>

#include "async/asio.hpp"
#include "core/types.hpp"
#include "probes/due_trials.hpp"

namespace repld {

class local_node;

class follow_trials {
public:
    explicit follow_trials(local_node& here);
    task<void> run();
    void stop() { timer_.cancel(); }
    // The nodes that refused this server as a standby, and why.
    [[nodiscard]] const std::map<node_id, std::string>& not_followed() const {
        return not_followed_;
    }

private:
    task<void> try_to_follow(node_id id);

    local_node& here_;
    asio::steady_timer timer_;
    due_trials due_;
    std::map<node_id, std::string> not_followed_;
};

}  // namespace repld
