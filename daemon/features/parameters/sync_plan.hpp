// What `node sync` changes to make a node like its source. Pure.
#pragma once

#include <string>
#include <vector>

#include "api/parameters.hpp"
#include "features/parameters/config_files.hpp"

namespace repld {

struct sync_side {
    api::node_configuration configuration{};
    api::config_files files{};
};

struct sync_plan {
    std::vector<api::sync_change> changes{};
    file_texts files{};  // to be written
};

// Accepted differences are no changes. A file with both accepted and other ones is skipped.
[[nodiscard]] sync_plan plan_sync(const sync_side& source, const sync_side& own,
                                  const config_paths& paths, const std::string& remote_role);

}  // namespace repld
