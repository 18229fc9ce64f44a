// Moves PostgreSQL from Patroni's systemd unit to the one of its package.
#pragma once

#include <vector>

#include "import/patroni_plan.hpp"

namespace repld::import {

// `conf` is the effective configuration of this host. Blocks on the disk.
[[nodiscard]] host_units find_host_units(const patroni_conf& conf);

// The last steps of the plan, which restart the servers. Pure.
[[nodiscard]] std::vector<move_step> make_unit_steps(const patroni_cluster& cluster,
                                                     const move_plan& plan);

}  // namespace repld::import
