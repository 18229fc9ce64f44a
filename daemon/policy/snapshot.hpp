// The cluster state with the last status of each reachable member: what advice is judged by.
#pragma once

#include <map>

#include "core/cluster_state.hpp"
#include "node/node_status.hpp"

namespace repld {

class cluster_service;
class peer_service;

// It refers to the daemon's data, so it is invalid after the next co_await.
struct cluster_snapshot {
    const cluster_state& state;
    node_id leader = 0;  // 0: no lease is known to be valid
    std::map<node_id, const node_status*> reachable{};

    // Null: that node is not reachable.
    [[nodiscard]] const node_status* status(node_id id) const {
        const auto found = reachable.find(id);
        return found != reachable.end() ? found->second : nullptr;
    }
};

// `own`: this node's status, if the caller has a newer one than the last that was sent.
// Precondition: the node knows the cluster state.
[[nodiscard]] cluster_snapshot snapshot_of(const cluster_service& cluster,
                                           const peer_service& peers,
                                           const node_status* own = nullptr);

}  // namespace repld
