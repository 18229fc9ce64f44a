// The other nodes: requests, notifications, and the status that each reported last. Event loop
// only.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/client.hpp"
#include "net/peer_mesh.hpp"
#include "node/node_status.hpp"

namespace repld {

class peer_service : public command_client {
public:
    // Best effort. False: there is no link.
    virtual bool send(node_id to, json message) = 0;
    // To every other member with a link.
    virtual void broadcast(json message) = 0;

    [[nodiscard]] virtual std::vector<net::link_status> links() const = 0;
    // Since anything came from that node, pings included. Nothing: never.
    [[nodiscard]] virtual std::optional<duration> silence(node_id of) const = 0;
    // How this node introduces itself.
    [[nodiscard]] virtual net::hello own_hello() const = 0;

    // Null: that node has reported none. Includes this node's own.
    [[nodiscard]] virtual const node_status* status(node_id of) const = 0;
    // Zero: there is none.
    [[nodiscard]] virtual duration status_age(node_id of) const = 0;
    // When anything last came from that node. Nothing: it has never reported its status.
    [[nodiscard]] virtual std::optional<boot_time> heard_at(node_id of) const = 0;

    // Asks that node for its status. False: it did not answer in time.
    virtual task<bool> refresh_status(node_id of, duration limit) = 0;
    // The same for all members whose status is outdated; takes half a second at most.
    virtual task<void> refresh_statuses() = 0;

    // This node's status at this moment.
    [[nodiscard]] virtual node_status own_status() const = 0;
    // Sends it to every member at once.
    virtual void publish_status() = 0;

    [[nodiscard]] virtual bool is_linked(node_id to) const = 0;
};

}  // namespace repld
