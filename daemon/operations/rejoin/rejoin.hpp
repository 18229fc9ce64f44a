// `node rejoin`, `standby clone` and `standby follow`.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "api/rejoin.hpp"
#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class join_state;
class server_copies;
class server_repair;

struct rejoin_context : node_services {
    server_copies* copies;  // null on a witness
    const join_state& joining;
    server_repair* repair;  // null on a witness
    std::function<task<result<std::vector<std::string>>>(rejoin_server)> save_lost_data;
};

void add_rejoin_commands(command_table& table, const rejoin_context& ctx);

// The arguments must outlive the task.
task<api::reply<api::rejoin_response>> clone_standby(const rejoin_context& ctx,
                                                     const api::clone_request& request,
                                                     const request_context& call);

// Why commits would block while this node's server is down.
[[nodiscard]] std::optional<error> commits_would_wait(const cluster_service& cluster,
                                                      const peer_service& peers);

}  // namespace repld
