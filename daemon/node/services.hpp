// All five services of a node, for the code that wires features and for tests. A feature takes
// the ones that it uses.
#pragma once

#include "node/cluster.hpp"
#include "node/events.hpp"
#include "node/host.hpp"
#include "node/peers.hpp"
#include "node/server.hpp"

namespace repld {

struct node_services {
    cluster_service& cluster;
    peer_service& peers;
    event_service& events;
    host_service& host;
    server_service* server;  // null on a witness
};

}  // namespace repld
