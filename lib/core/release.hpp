// Which releases of repld may be members of one cluster: this one and the one before.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/error.hpp"

namespace repld {

// Why a peer that runs `version`, such as "0.5.0", is refused. A later release is not refused,
// because only that release knows whether it works with this one.
[[nodiscard]] std::optional<error> check_release(const std::string& node, std::string_view version);

// Why a setting cannot be stored yet. The previous release would drop one that it does not know.
// `versions`: of the members, by name; empty if it is not known.
[[nodiscard]] std::optional<error> check_setting_known(
    const std::string& key, const std::map<std::string, std::string>& versions);

}  // namespace repld
