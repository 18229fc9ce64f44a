// The role of a member as operators see it. It changes with every failover.
#pragma once

#include <array>
#include <cstddef>
#include <string>

namespace repld {

enum class member_role { unknown, primary, standby, witness };

constexpr auto wire_names(member_role) {
    return std::array{"", "primary", "standby", "witness"};
}

[[nodiscard]] inline std::string to_string(member_role role) {
    return wire_names(role).at(static_cast<std::size_t>(role));
}

}  // namespace repld
