// What `node sync` changes to make a node like its source. Pure.
#pragma once

#include <string>

#include "features/parameters/auth_plan.hpp"

namespace repld {

// Accepted differences are no changes.
[[nodiscard]] sync_plan plan_sync(const sync_side& source, const sync_side& own,
                                  const config_paths& paths, const std::string& remote_role);

}  // namespace repld
