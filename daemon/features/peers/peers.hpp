// The members that this node dials, and its own entry in their list.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "node/services.hpp"

namespace repld {

class join_tokens;

class peer_list {
public:
    // `own_name`: that of the configuration, which is corrected to the agreed one.
    peer_list(const node_services& services, net::peer_mesh& mesh, join_tokens& tokens,
              std::string& own_name)
        : cluster_(services.cluster),
          peers_(services.peers),
          host_(services.host),
          log_(services.events.log),
          mesh_(mesh),
          tokens_(tokens),
          own_name_(own_name) {}

    enum class news { none, value, members };
    // What has changed in the agreed value since the last call.
    news follow(const cluster_state& s);
    // A member that is being removed: linked for that long, so that it hears of it.
    void keep_for(node_id id, std::string address, duration time);

    // Only a leader can change the list of members, and electing one takes links. So members are
    // also dialed at the address that they advertise, or that an operator or a peer names for them.
    void also_dial(node_id id, const std::string& address);
    // For a host that has been admitted and does not know the cluster state yet.
    void dial_only(node_id id, const std::string& address);
    // A link has come up: passes on the advertised addresses that the list of members lacks.
    void share_addresses();
    // R41: passes on to the core that a member refuses this node as lost and replaced.
    void check_refusals();
    void receive_addresses(const nlohmann::json& addresses);

    // This node has a new address and no leader to record it. The hint has the commands.
    [[nodiscard]] std::optional<diagnostic> unrecorded_address() const;
    // That, and copies of members' machines.
    [[nodiscard]] std::vector<diagnostic> troubles() const;

private:
    void update(const cluster_state& s);
    task<void> write(std::string content);
    void take_agreed_name(const cluster_state& s);
    task<void> forget(node_id id, duration time);

    cluster_service& cluster_;
    peer_service& peers_;
    host_service& host_;
    logging::logger& log_;
    net::peer_mesh& mesh_;
    join_tokens& tokens_;
    std::string& own_name_;
    version_number version_ = 0;
    ballot under_{};
    std::map<node_id, nonce> members_;  // their installations
    std::string written_;
    std::map<node_id, std::string> departing_;
    std::map<node_id, std::string> moved_;  // addresses that differ from the listed ones
};

}  // namespace repld
