#include "status/legacy.hpp"

#include "runtime/node_parts.hpp"

namespace repld {

node_status own_status(const node_parts& here) {
    return here.statuses.own();
}
json daemon_status(const node_parts& here) {
    return api::encode(here.status.daemon());
}
json show_response(const node_parts& here) {
    return api::encode_reply(here.status.show());
}
void publish_status(node_parts& here) {
    here.statuses.publish();
}
task<bool> ask_for_status(node_parts& here, node_id of, duration limit) {
    return here.statuses.refresh(of, limit);
}
json describe_pause(const pause_note& pause, duration since) {
    return api::encode(api::describe_pause(pause, since));
}
json describe_operation(const cluster_state& state) {
    return api::encode(api::describe_switchover(state));
}
task<result<void>> hold_for_restart(local_node& here) {
    return static_cast<node_parts&>(here).poolers.hold_for_restart();
}
task<void> release_clients_of_all(local_node& here) {
    return static_cast<node_parts&>(here).poolers.release_all();
}

}  // namespace repld
