// The differences between the primary and a standby, and what promoting that standby would break.
// Pure.
#pragma once

#include <string>
#include <vector>

#include "api/parameters.hpp"

namespace repld {

struct comparison_options {
    std::string remote_role{};
    bool hide_secrets = false;
};

// The most serious first. The results have no node.
[[nodiscard]] std::vector<api::difference> compare_configurations(
    const api::node_configuration& primary, const api::node_configuration& standby,
    const comparison_options& options);

// The same node after a restart: the values in its files are in force.
[[nodiscard]] api::node_configuration after_restart(api::node_configuration node);

// True if the comparison needs the primary's `software_in_use`.
[[nodiscard]] bool lacks_software(const api::node_configuration& primary,
                                  const api::node_configuration& standby);

}  // namespace repld
