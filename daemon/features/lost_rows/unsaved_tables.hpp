// For `doctor`: the tables whose lost rows could not be saved after a failover.
#pragma once

#include "node/services.hpp"

namespace repld::lost {

// Each with its reason. Nothing: this node is not the primary, or the cluster saves or loses no
// rows.
task<std::optional<std::vector<std::string>>> find_unsaved_tables(node_services services);

}  // namespace repld::lost
