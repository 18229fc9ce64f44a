// `cluster upgrade --drop-old`: the data that a major upgrade (R40) has left on every host.
#pragma once

#include "commands/table.hpp"

namespace repld {

class node_parts;

// Lists them, and removes them unless `dry_run` is set. Refused while an upgrade is under way,
// which may still go back to them, and where PostgreSQL has never been upgraded.
[[nodiscard]] task<json> drop_old_data(node_parts& here, command_call call);

}  // namespace repld
