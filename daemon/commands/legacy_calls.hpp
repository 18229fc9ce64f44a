// Old entry points, for the callers in daemon/operations that are still untyped.
#pragma once

#include "commands/legacy.hpp"
#include "failover/remedies.hpp"

namespace repld {

task<json> acknowledge_everywhere(local_node& here);
task<survey> survey_members(local_node& here);
task<json> cancel_planned(node_parts& here, json operation, json args);

}  // namespace repld
