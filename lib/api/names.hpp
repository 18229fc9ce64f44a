// Members as requests name them, and as messages list them.
#pragma once

#include <string>

#include "core/cluster_state.hpp"
#include "core/result.hpp"

namespace repld {

// Finds a member by its name, else by its id. Null: there is none.
[[nodiscard]] const member* member_called(const cluster_state& s, const std::string& name);
[[nodiscard]] error no_such_member(const cluster_state& s, const std::string& name);
// "primary" or a member's name; 0: the current primary.
[[nodiscard]] result<node_id> upstream_called(const cluster_state& s, const std::string& name);

}  // namespace repld
