// What the parts of this directory use of a data node.
#pragma once

#include <functional>

#include "node/cluster.hpp"
#include "node/events.hpp"
#include "node/host.hpp"
#include "node/peers.hpp"
#include "node/server.hpp"

namespace repld {

struct maintenance_context {
    cluster_service& cluster;
    peer_service& peers;
    server_service& server;
    host_service& host;
    event_service& events;
    // Sets node_status::shutting_down and sends the status to all members.
    std::function<void(bool stopping)> publish_stopping{};
    // Waits until a majority confirms that the cluster is paused with this node as its primary.
    std::function<task<result<void>>()> confirm_pause{};
    std::function<task<node_set>()> find_unfit_standbys{};

    [[nodiscard]] bool has_announced_stop(node_id id) const {
        const node_status* status = peers.status(id);
        return status != nullptr && status->shutting_down;
    }
};

}  // namespace repld
