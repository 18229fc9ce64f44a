// A core's decisions in one step, as a number.
#pragma once

#include <cstdint>
#include <vector>

#include "core/node.hpp"

namespace repld::sim {

// A hash of every field of each action, in order, and of the node's visible state after them.
[[nodiscard]] std::uint64_t mark_of(const std::vector<action>& actions, const node& after,
                                    boot_time now);

// One bit for each field, in their order and with those of `archive` in its place. Spare bits are
// set.
[[nodiscard]] std::uint64_t fields_set(const server_observation& seen);

}  // namespace repld::sim
