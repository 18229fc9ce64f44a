// `cluster matrix` and `cluster crosscheck`: every node tests its own connections and reports them.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "api/doctor.hpp"
#include "async/asio.hpp"
#include "core/cluster_state.hpp"

namespace repld {

class command_table;
class host_proofs;
struct node_services;

void add_matrix_commands(command_table& table, const node_services& services,
                         const host_proofs& proofs);

enum class probe_scope { links_and_sql, everything };

// Tests this node's connections to every member.
[[nodiscard]] task<std::vector<api::node_connections>> probe_members(const node_services& services,
                                                                     const host_proofs& proofs,
                                                                     probe_scope scope);

// How long the member at index `from` waits before it probes the one at index `to`. All nodes are
// asked at the same moment, and would otherwise take a server's connections and walsenders from its
// clients all at once. So each begins with the next member in the list. Pure.
[[nodiscard]] duration probe_delay(std::size_t from, std::size_t to, std::size_t members);
inline constexpr duration probe_interval = std::chrono::milliseconds(15);  // about one login
inline constexpr duration probe_spread_max = std::chrono::milliseconds(500);

struct connections_report {
    node_id through = 0;  // the node that relayed it, or the asking node
    std::vector<api::node_connections> connections;
};

struct matrix_view {
    const cluster_state* state = nullptr;
    node_id self = 0;
    std::map<node_id, connections_report> reports;
    std::map<node_id, std::string> failures;  // why a node has no report
};

// Pure.
[[nodiscard]] api::matrix_response build_matrix(const matrix_view& view);
[[nodiscard]] bool all_connected(const api::matrix_response& matrix);

}  // namespace repld
