// This node's entry in the list of members follows its repld.yaml.
#pragma once

#include <string>

#include "async/asio.hpp"

namespace repld {

class local_node;

// After a restart of the daemon: a new address or connection string. Why it could not; empty: it is
// as it should be.
[[nodiscard]] task<std::string> keep_own_entry(local_node& here);

}  // namespace repld
