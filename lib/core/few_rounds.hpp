// How often a witness that many clusters share gets a heartbeat while its vote is not needed (R8).
#pragma once

#include <algorithm>

#include "core/settings.hpp"

namespace repld {

// A whole number of heartbeat intervals, within two thirds of the lease: its grant does not run out
// in between. More than four would leave its failure unnoticed for too long.
[[nodiscard]] inline duration few_rounds_interval(const cluster_settings& s) {
    const duration most = s.lease_duration * 2 / 3;
    return s.heartbeat_interval * std::clamp<duration::rep>(most / s.heartbeat_interval, 1, 4);
}

}  // namespace repld
