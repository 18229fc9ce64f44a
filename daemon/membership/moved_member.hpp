// A member whose repld.yaml has changed: the leader looks whether it can be reached there.
#pragma once

#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"
#include "core/result.hpp"

namespace repld {

class local_node;

// A wrong address would keep the others from that node.
[[nodiscard]] task<std::optional<error>> why_not_moved(local_node& here, member before, member now);

// The member that answers at `address`, if this node has no link to it and lists it elsewhere.
[[nodiscard]] task<std::optional<member>> find_moved_member(local_node& here, std::string address);

// The member of this node's cluster that `address` stands for. Error: the daemon there belongs to
// another cluster, or it is unreachable and the address is no member's.
[[nodiscard]] task<result<node_id>> identify_member_at(local_node& here, std::string address);

}  // namespace repld
