#include "policy/snapshot.hpp"

#include "node/cluster.hpp"
#include "node/peers.hpp"

namespace repld {

cluster_snapshot snapshot_of(const cluster_service& cluster, const peer_service& peers,
                             const node_status* own) {
    cluster_snapshot now{*cluster.state(), cluster.leader()};
    const auto add = [&now](node_id id, const node_status* status) {
        if (status != nullptr && now.state.find(id) != nullptr) now.reachable[id] = status;
    };
    for (const net::link_status& link : peers.links())
        if (link.up) add(link.peer, peers.status(link.peer));
    add(cluster.id(), own != nullptr ? own : peers.status(cluster.id()));
    return now;
}

}  // namespace repld
