// The checks before a major upgrade. They are pure, and judge the answers of the daemons. All are
// made and reported, as those of a switchover are.
#pragma once

#include <map>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "core/cluster_state.hpp"
#include "operations/switchover/switchover_checks.hpp"

namespace repld {

struct upgrade_view {
    const cluster_state* state = nullptr;
    node_id primary = 0;
    int to = 0;  // major version
    bool writable = false;
    std::size_t voters_reached = 0;
    nlohmann::json old;                      // ask_old_server()
    std::string old_silent;                  // why that is not known
    std::map<node_id, nlohmann::json> told;  // upgrade_facts() of each member that answered
    std::map<node_id, std::string> silent;   // the others, and why
};

[[nodiscard]] std::vector<finding> check_major_upgrade(const upgrade_view& view);

// Judges the answers to the rehearsal, which are in `told` and `silent`.
[[nodiscard]] std::vector<finding> check_rehearsal(const upgrade_view& view);

// The standby with the most room for a copy, on which the upgrade can be tried. 0: none has enough.
[[nodiscard]] node_id choose_trial_host(const upgrade_view& view);

}  // namespace repld
