// The responses of `cluster restore`.
#pragma once

#include <string>

#include "api/restore.hpp"
#include "operations/restore/new_cluster.hpp"
#include "operations/restore/stager.hpp"

namespace repld {

// Dry runs.
[[nodiscard]] api::restore_response describe_inspect_plan(const host_service& host,
                                                          const restore_target& target,
                                                          const restore_plan& plan);
[[nodiscard]] api::restore_response describe_in_place_plan(const node_services& node,
                                                           const restore_target& target,
                                                           const restore_plan& plan);
[[nodiscard]] api::restore_response describe_new_cluster_plan(const host_service& host,
                                                              const restore_target& target,
                                                              const restore_plan& plan,
                                                              const std::string& cluster);

// `seen`: the staging server, or why it does not run.
[[nodiscard]] api::restore_response describe_staged(const restore_context& context,
                                                    const restore_journal& journal,
                                                    const result<staging_status>& seen);
[[nodiscard]] api::restore_response describe_restored(const node_services& node,
                                                      const restore_journal& journal);
[[nodiscard]] api::restore_response describe_created(const host_service& host,
                                                     const created_cluster& created);

}  // namespace repld
