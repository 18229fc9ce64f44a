// Compares two pg_hba.conf files by their effect: for each kind of client that a rule describes,
// the first matching rule of one file against that of the other. Pure.
#pragma once

#include <string>
#include <vector>

#include "api/parameters.hpp"

namespace repld {

inline constexpr const char* sync_hint =
    R"(Run "replctl node sync" on the node that lacks it, with --from if that is the primary.)";

// `remote_role`: repld's own. Its logins are tested for real, and its rules may differ per host.
// The results have no node.
[[nodiscard]] std::vector<api::difference> compare_hba(const api::node_configuration& primary,
                                                       const api::node_configuration& standby,
                                                       const std::string& remote_role);

// "host shop app 10.0.0.0/8"
[[nodiscard]] std::string hba_rule_name(const api::hba_rule& rule);

// "10.0.0.0/8" for an address and a mask as pg_hba_file_rules shows them.
[[nodiscard]] std::string cidr_of(const std::string& address, const std::string& mask);

}  // namespace repld
