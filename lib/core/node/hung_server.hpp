// R15, R42: how long a server may hang or stall. One that hangs has no position, so its node can
// neither vote nor take over. A dead one has a position, and can be started again.
#pragma once

#include <optional>

#include "core/node/others.hpp"
#include "core/node/own_server.hpp"

namespace repld {

// How long a server may wait for its disk. Nothing: without a limit.
[[nodiscard]] std::optional<duration> disk_stall_limit(const cluster_settings& settings);

// Precondition of both: this node does not lead.

// True if the local server hangs, and this node expects to vote within seconds all the same.
[[nodiscard]] bool votes_after_kill(const own_server& postgres, const others& heard,
                                    const durable_state& durable);

enum class hang_remedy {
    none,
    restart,      // kill it, and start it again at once
    kill_to_vote  // leave it down, so that an election can use the WAL on its disk
};
[[nodiscard]] hang_remedy remedy_for_hang(const own_server& postgres, const others& heard,
                                          const durable_state& durable);

}  // namespace repld
