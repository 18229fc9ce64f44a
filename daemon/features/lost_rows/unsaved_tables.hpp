// For `doctor`: the tables whose lost rows could not be saved after a failover.
#pragma once

#include "node/services.hpp"

namespace repld::lost {

struct table_survey {
    std::vector<std::string> tables{};  // each with its reason; only the first few
    std::string unchecked{};            // the databases that it did not get to, and why
};

// Nothing: this node is not the primary, or the cluster saves or loses no rows.
task<std::optional<table_survey>> find_unsaved_tables(node_services services);

}  // namespace repld::lost
