// Client networks: subnets that listen_addresses names besides the one in postgres.conninfo. The
// daemons and replication do not use them, so nothing else notices when one fails. A failed link is
// reported, and a primary switches over to a standby that clients can still reach.
#pragma once

#include <string>
#include <vector>

#include "api/addresses.hpp"
#include "node/commands/table.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "postgres/clone/clone_network.hpp"

namespace repld {

// api::node_addresses of one member.
struct member_addresses {
    node_id id = 0;
    std::vector<postgres::interface_address> listening{};  // outside the replication subnet
    bool named = false;  // listen_addresses names them; false: it is a wildcard
    bool any_link_down = false;
};

class client_network_watch {
public:
    explicit client_network_watch(const node_services& services);
    void add_commands(command_table& table);
    // Precondition: a data node.
    void add_jobs(scheduler& jobs);

private:
    task<api::node_addresses> node_addresses();
    task<api::client_addresses> cluster_addresses();
    task<member_addresses> addresses();
    task<std::vector<member_addresses>> ask_other_members();
    task<void> check();
    task<void> read_setting();
    // Adds those that listen_addresses names and whose link is up to `known_`.
    void watch(const std::vector<postgres::interface_address>& present);
    task<void> switch_over(postgres::interface_address lost);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    pid_t postmaster_ = 0;  // whose setting `listen_` is
    std::vector<std::string> listen_;
    // Remembered, because a network manager may remove the address when the link fails.
    std::vector<postgres::interface_address> known_;
    std::vector<postgres::interface_address> down_;
    boot_time switch_at_{};
};

}  // namespace repld
