// R15: a server that hangs has no position, so its node cannot vote. A dead one has both.
#pragma once

#include "core/node/others.hpp"
#include "core/node/own_server.hpp"

namespace repld {

// Precondition of both: this node does not lead.

// True if the local server hangs, and this node expects to vote within seconds all the same.
[[nodiscard]] bool votes_after_kill(const own_server& postgres, const others& heard,
                                    const durable_state& durable);
// True if the local server has to be killed, so that an election can use the WAL on its disk.
[[nodiscard]] bool holds_up_election(const own_server& postgres, const others& heard,
                                     const durable_state& durable);

}  // namespace repld
