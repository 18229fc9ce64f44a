// What would stop working if a node were promoted. Features report it, and `cluster whatif` lists
// it for the node that would take over. A concern never prevents a failover.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

struct promotion_concern {
    node_id node = 0;    // the standby whose promotion would have this effect
    std::string text{};  // a clause without secrets: "WAL archiving would stop (archive_command)"
    std::string hint{};  // a sentence with the command that fixes it or shows more
};

// Returns the concerns of all standbys within `limit`, on any member, also when hosts are down.
// What could not be checked is a concern too.
using concern_source = std::function<task<std::vector<promotion_concern>>(duration limit)>;

}  // namespace repld
