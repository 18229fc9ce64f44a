// The other nodes: requests, notifications, and the status that each reported last. Event loop
// only.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "net/peer_mesh.hpp"
#include "services/node_status.hpp"

namespace repld {

using json = net::json;

class peer_service {
public:
    static constexpr duration forward_limit = std::chrono::seconds(15);

    peer_service() = default;
    peer_service(const peer_service&) = delete;
    peer_service& operator=(const peer_service&) = delete;
    virtual ~peer_service() = default;

    // Sends {"command", "args"} and returns the whole reply. errc::unreachable at once without a
    // link.
    virtual task<result<json>> call(node_id to, json request, duration limit,
                                    net::progress_sink progress = {}) = 0;
    // Forwards an operator's command to the leader, which may be this node, and returns its reply
    // or a refusal. Waits some seconds for a leader; `limit` counts from then on.
    virtual task<json> ask_leader(std::string command, json args, net::progress_sink progress = {},
                                  duration limit = forward_limit) = 0;
    // The same for a given node. A command is forwarded at most once.
    virtual task<json> pass_to(node_id to, std::string command, json args,
                               net::progress_sink progress = {},
                               duration limit = forward_limit) = 0;

    // Best effort. False: there is no link.
    virtual bool send(node_id to, json message) = 0;
    // To every other member with a link.
    virtual void broadcast(json message) = 0;

    [[nodiscard]] virtual std::vector<net::link_status> links() const = 0;
    // How this node introduces itself.
    [[nodiscard]] virtual net::hello own_hello() const = 0;

    // Null: that node has reported none. Includes this node's own.
    [[nodiscard]] virtual const node_status* status(node_id of) const = 0;
    // Zero: there is none.
    [[nodiscard]] virtual duration status_age(node_id of) const = 0;
    // When anything last came from that node. Nothing: it has never reported its status.
    [[nodiscard]] virtual std::optional<boot_time> heard_at(node_id of) const = 0;

    [[nodiscard]] bool is_linked(node_id to) const {
        for (const net::link_status& link : links())
            if (link.up && link.peer == to) return true;
        return false;
    }
};

}  // namespace repld
