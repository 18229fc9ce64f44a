// All five services of a node, for the code that wires features and for tests. A feature takes
// the ones that it uses.
#pragma once

#include "services/cluster.hpp"
#include "services/events.hpp"
#include "services/host.hpp"
#include "services/peers.hpp"
#include "services/server.hpp"

namespace repld {

struct node_services {
    cluster_service& cluster;
    peer_service& peers;
    event_service& events;
    host_service& host;
    server_service* server;  // null on a witness
};

}  // namespace repld
