// Client networks: subnets that listen_addresses names besides the one in postgres.conninfo. The
// daemons and replication do not use them, so nothing else notices when one fails. A failed link is
// reported, and a primary switches over to a standby that clients can still reach.
#pragma once

#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/clone/clone_network.hpp"

namespace repld {

class local_node;

// A member's answer to the request "node addresses".
struct member_addresses {
    node_id id = 0;
    std::vector<postgres::interface_address> listening{};  // outside the replication subnet
    bool named = false;  // listen_addresses names them; false: it is a wildcard
    bool any_link_down = false;
};

class client_network_watch {
public:
    explicit client_network_watch(local_node& here);
    task<void> run();
    void stop() { timer_.cancel(); }
    // Precondition: a data node.
    task<member_addresses> addresses();

private:
    task<void> check();
    task<void> read_setting();
    // Adds those that listen_addresses names and whose link is up to `known_`.
    void watch(const std::vector<postgres::interface_address>& present);
    task<void> switch_over(postgres::interface_address lost);

    local_node& here_;
    asio::steady_timer timer_;
    pid_t postmaster_ = 0;  // whose setting `listen_` is
    std::vector<std::string> listen_;
    // Remembered, because a network manager may remove the address when the link fails.
    std::vector<postgres::interface_address> known_;
    std::vector<postgres::interface_address> down_;
    boot_time switch_at_{};
};

}  // namespace repld
