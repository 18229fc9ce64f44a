// The sections of repld.yaml: their keys, the allowed values, and the conditions between them.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "config/host_config.hpp"
#include "config/loader.hpp"
#include "config/problem.hpp"
#include "config/section_reader.hpp"
#include "config/yaml_tree.hpp"

namespace repld::config {

// The settings that the tree gives. Meaningful only when nothing was added to `problems`.
[[nodiscard]] host_config read_sections(const yaml_node& root, const conninfo_check& check,
                                        std::vector<problem>& problems);

// The list `poolers` of repld.yaml.
// Precondition: `list` stands below the key `poolers`. `read_others` reads the keys of one entry
// except for `databases`. Mistakes are added to `problems`.
[[nodiscard]] std::vector<pooler_section> read_poolers(
    const yaml_node& list, const std::function<void(section_reader&, pooler_section&)>& read_others,
    std::vector<problem>& problems);

// The whole list as one value.
[[nodiscard]] std::string describe(const std::vector<pooler_section>& poolers);

}  // namespace repld::config
