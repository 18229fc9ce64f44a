// Old entry points, for callers that do not use the services yet (runtime/legacy.cpp).
#pragma once

#include <map>

#include "api/status.hpp"
#include "async/asio.hpp"
#include "services/node_status.hpp"

namespace repld {

class local_node;
class node_parts;

node_status own_status(const node_parts& here);
json daemon_status(const node_parts& here);
json show_response(const node_parts& here);
void publish_status(node_parts& here);
task<bool> ask_for_status(node_parts& here, node_id of, duration limit);
json describe_pause(const pause_note& pause, duration since);
json describe_operation(const cluster_state& state);
task<result<void>> hold_for_restart(local_node& here);
task<void> release_clients_of_all(local_node& here);

}  // namespace repld
