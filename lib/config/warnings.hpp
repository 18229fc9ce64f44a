// Probable mistakes in a repld.yaml that is valid all the same. Released versions accepted them,
// so they are warnings. Pure.
#pragma once

#include <string_view>
#include <vector>

#include "config/problem.hpp"
#include "config/yaml_tree.hpp"

namespace repld::config {

// Unknown names in hooks.events, and values with characters that look like plain ones.
void warn_of_values(const yaml_node& root, std::vector<problem>& warnings);

// Keys that were uncommented without their section, and so landed in the one above.
void warn_of_commented_sections(std::string_view text, std::vector<problem>& warnings);

}  // namespace repld::config
