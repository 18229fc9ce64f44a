// What the entries of postgres.accept_differences match. Pure.
#pragma once

#include <string_view>

#include "api/parameters.hpp"

namespace repld {

[[nodiscard]] bool is_accepted(const api::node_configuration& primary,
                               const api::node_configuration& standby, std::string_view kind,
                               std::string_view name);

// The entries that can match no difference. `names`: those of the server's parameters, and of the
// pg_hba.conf rules and pg_ident.conf lines of all nodes.
[[nodiscard]] std::vector<std::string> unmatched_entries(const std::set<std::string>& entries,
                                                         const std::set<std::string>& names);

}  // namespace repld
