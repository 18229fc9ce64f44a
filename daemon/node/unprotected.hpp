// R26: the members whose recovery reads the archive without the gate, according to their status.
#pragma once

#include <map>
#include <string>

#include "core/cluster_state.hpp"
#include "node/peers.hpp"

namespace repld {

// With a sentence for each.
[[nodiscard]] std::map<node_id, std::string> unprotected_members(const cluster_state& state,
                                                                 const peer_service& peers);
// False also if that is unknown of some member.
[[nodiscard]] bool is_protected_everywhere(const cluster_state& state, const peer_service& peers);

}  // namespace repld
