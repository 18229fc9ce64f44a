// The data directories that a major upgrade (R40) has set aside. The primary's also holds the seed
// from which standbys build their new data. `cluster upgrade --drop-old` removes them.
#pragma once

#include "api/upgrade.hpp"
#include "operations/upgrade/upgrade_context.hpp"

namespace repld {

// Lists or removes those of this host.
[[nodiscard]] task<result<api::old_data_response>> handle_old_data(const upgrade_context& node,
                                                                   api::old_data_request request);

// Does so on every data node. Refused during an upgrade, which may still return to them.
[[nodiscard]] task<api::reply<api::upgrade_response>> drop_old_data(const upgrade_context& node,
                                                                    bool dry_run);

[[nodiscard]] task<result<api::upgrade_seed_response>> serve_seed(const upgrade_context& node,
                                                                  api::upgrade_seed_request request,
                                                                  request_context context);

}  // namespace repld
