// This node brought back under the primary by hand, and the consequences of a stop of its server.
#pragma once

#include <optional>

#include "commands/table.hpp"
#include "core/result.hpp"

namespace repld {

class local_node;

// Commits that wait for this node would wait until it is back.
[[nodiscard]] std::optional<error> commits_would_wait(const local_node& here);

// `standby follow` without an upstream that is named: the next step that loses nothing.
[[nodiscard]] task<json> follow_by_hand(node_parts& here, command_call call);

}  // namespace repld
