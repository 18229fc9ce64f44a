// The services of a running node.
#pragma once

#include <memory>

#include "node/services.hpp"

namespace repld {

class local_node;

// Each only keeps the reference, so it can be made before the rest of the node.
[[nodiscard]] std::unique_ptr<cluster_service> make_cluster_service(local_node& node);
[[nodiscard]] std::unique_ptr<peer_service> make_peer_service(local_node& node);
[[nodiscard]] std::unique_ptr<server_service> make_server_service(local_node& node);
[[nodiscard]] std::unique_ptr<host_service> make_host_service(local_node& node,
                                                              process_facts facts);

}  // namespace repld
