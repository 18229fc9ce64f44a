// The conditions for a new cluster on this host.
#pragma once

#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"

namespace repld {

class node_parts;

// Success if `cluster create` may make a cluster of this name here, as far as that depends on the
// node and its guard. Errors: refused, usage.
[[nodiscard]] task<result<void>> may_create_cluster(node_parts& here, std::string name);

}  // namespace repld
