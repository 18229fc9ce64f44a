// Which PostgreSQL parameters `cluster diff` leaves out, and `cluster parameter` may change. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/parameters.hpp"

namespace repld {

// It naturally differs between the nodes: by host, by role, or because repld sets it.
[[nodiscard]] bool differs_by_node(std::string_view name);

// A new node may have the same value as the one that it copies.
[[nodiscard]] bool fits_any_host(std::string_view name, std::string_view value);

// A user who sets it can run code as the PostgreSQL user, or make the server read or write any
// file.
[[nodiscard]] bool needs_opt_in(const api::parameter_state& parameter);

// Errors: refused. `value`: nothing for a reset. `allowed`: postgres.allow_parameters.
[[nodiscard]] std::optional<error> refuse_change(const api::parameter_state& parameter,
                                                 const std::optional<std::string>& value,
                                                 const std::vector<std::string>& allowed);

// The entry, or a prefix followed by "*".
[[nodiscard]] bool matches_entry(std::string_view entry, std::string_view name);

}  // namespace repld
