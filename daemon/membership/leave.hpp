// The work on a host that leaves.
#pragma once

#include <string>

#include "async/asio.hpp"
#include "commands/answers.hpp"

namespace repld {

class node_parts;

// `node leave` typed on the host that leaves; the leader has removed it. Adds notices to the reply.
task<void> leave_here(node_parts& here, json& reply);

// Typed on the only member: its cluster ends, and its server goes on as a primary of its owner's.
task<json> end_cluster_here(node_parts& here, std::string by, bool dry_run);

}  // namespace repld
