// The settings of repld.yaml that clients and restores rely on after a promotion: HTTP, poolers and
// backups. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "api/parameters.hpp"
#include "config/host_config.hpp"

namespace repld {

// Leaves out those that are not set. Precondition: the configuration of a data node.
[[nodiscard]] api::host_settings host_settings_of(const config::host_config& config);

// `is_same(primary, standby)`: whether two values differ only by the names of their nodes.
[[nodiscard]] std::vector<api::difference> compare_host_settings(
    const api::host_settings& primary, const api::host_settings& standby, bool hide_secrets,
    const std::function<bool(const std::string&, const std::string&)>& is_same);

// The names of all differences that the comparison can report.
[[nodiscard]] std::vector<std::string> host_setting_names();

}  // namespace repld
