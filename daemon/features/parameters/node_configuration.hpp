// Collects what this node would run with as primary, in a session of its own.
#pragma once

#include "api/parameters.hpp"
#include "node/services.hpp"

namespace repld {

// True if every other data node reports that it could not stream from this one.
[[nodiscard]] bool refuses_standbys(const node_services& node);

// Precondition: this is a data node. Errors: those of a connection and its queries.
[[nodiscard]] task<result<api::node_configuration>> collect_configuration(node_services node,
                                                                          bool scan_databases,
                                                                          duration limit);

}  // namespace repld
