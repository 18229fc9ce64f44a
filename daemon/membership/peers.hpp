// The members that this node dials, and its own entry in their list.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "runtime/host_files.hpp"

namespace repld {

class local_node;

class peer_list {
public:
    explicit peer_list(local_node& here) : here_(here) {}
    enum class news { none, value, members };
    // What has changed in the agreed value since the last call.
    news follow(const cluster_state& s);
    // A member that is being removed: linked for that long, so that it hears of it.
    void keep_for(node_id id, std::string address, duration time);

    // Only a leader can change the list of members, and electing one takes links. So members are
    // also dialed at the address that they advertise, or that an operator or a peer names for them.
    void also_dial(node_id id, const std::string& address);
    // A link has come up: passes on the advertised addresses that the list of members lacks.
    void share_addresses();
    // R41: passes on to the core that a member refuses this node as lost and replaced.
    void check_refusals();
    void receive_addresses(const nlohmann::json& addresses);

    // This node has a new address and no leader to record it. The hint has the commands.
    [[nodiscard]] std::optional<host_trouble> unrecorded_address() const;
    // That, and copies of members' machines.
    [[nodiscard]] std::vector<host_trouble> troubles() const;

private:
    void update(const cluster_state& s);
    task<void> write(std::string content);
    void take_agreed_name(const cluster_state& s);
    task<void> forget(node_id id, duration time);

    local_node& here_;
    version_number version_ = 0;
    ballot under_{};
    std::map<node_id, nonce> members_;  // their installations
    std::string written_;
    std::map<node_id, std::string> departing_;
    std::map<node_id, std::string> moved_;  // addresses that differ from the listed ones
};

}  // namespace repld
