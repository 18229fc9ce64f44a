// `cluster matrix` and `cluster crosscheck`: which nodes reach each other, by their own reports.
// Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "checks/reach.hpp"
#include "core/cluster_state.hpp"

namespace repld {

// Whether nodes that do not answer here are asked through the others (`cluster crosscheck`).
enum class asking { directly, through_others };

// The connections of one node, as it tells them.
struct told_reach {
    node_id through = 0;  // that passed it on; the asking node where it was told directly
    std::vector<reach> connections;
};

struct matrix_view {
    const cluster_state* state = nullptr;
    node_id self = 0;  // the asking node
    std::map<node_id, told_reach> told;
    std::map<node_id, std::string> silent;  // why its connections are not known
};

struct connection_matrix {
    // {"source", "nodes": [{"id", "name", "role", "told", "through", "failure"}],
    //  "connections": [{"from", "to", "from_name", "to_name", "state", "ways"}]}, where state is
    // "ok", "failed" or "unknown". Every pair of members is there, in the order of the members.
    nlohmann::json body;
    bool problems = false;  // some pair is not "ok"
};

[[nodiscard]] connection_matrix build_matrix(const matrix_view& view);

}  // namespace repld
