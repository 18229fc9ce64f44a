// The checks of `node check`, modelled on repmgr's. Pure.
#pragma once

#include <vector>

#include "doctor/doctor_checks.hpp"
#include "services/node_status.hpp"

namespace repld {

struct node_check_view {
    const cluster_state* state = nullptr;
    node_id leader = 0;  // 0: no lease is known to be valid
    bool has_server = true;
    node_status own{};
    node_id assigned_upstream = 0;  // 0: not known
    api::server_facts facts{};
    std::vector<api::cluster_warning> warnings{};
    api::node_check_request thresholds{};

    [[nodiscard]] bool leads() const { return leader == own.id; }
};

[[nodiscard]] std::vector<api::node_check> check_node(const node_check_view& view);

}  // namespace repld
