// A switchover that waits for its hour: kept, and cancelled.
#pragma once

#include "async/asio.hpp"
#include "commands/answers.hpp"
#include "core/types.hpp"

namespace repld {

class node_parts;

// Precondition: this node leads, and the checks have been made. `result` has their findings.
task<json> plan_later(node_parts& here, node_id to, json args, json result);
// `cluster abort` before it has begun.
task<json> cancel_planned(node_parts& here, json operation, json args);

}  // namespace repld
