// Which standbys could replace the primary. Advice, a drain, a rolling restart, a shutdown and
// `cluster show` all ask here. An election has its own, stricter rules in lib/core. Pure.
#pragma once

#include <vector>

#include "policy/snapshot.hpp"

namespace repld {

enum class handover {
    failover,
    planned  // it also streams from the primary itself, stays up, and its replay is not paused
};

// The best first (R37); an unfit standby is the last choice. A delayed one is never chosen, because
// its promotion would replay the WAL that it is meant to hold back.
[[nodiscard]] std::vector<node_id> successors(const cluster_snapshot& now, handover kind);

}  // namespace repld
