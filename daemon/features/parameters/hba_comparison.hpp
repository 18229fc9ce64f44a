// Compares two pg_hba.conf files by their effect: for each kind of client that a rule describes,
// the first matching rule of one file against that of the other. Pure.
#pragma once

#include <optional>
#include <set>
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

// One login. Its transport is unknown: libpq tries TLS and falls back.
struct hba_client {
    std::string database;
    std::string user;
    std::string address{};  // an IP address or a host name; empty: the local socket
    bool replication = false;
    bool requires_binding = false;
    // Nothing: not known.
    std::optional<std::set<std::string>> groups{};  // the user's roles, including itself
    std::optional<bool> same_net{};
    std::optional<bool> same_host{};
};

// Unknown: it depends on a regular expression, a host name, an unread file or a missing fact.
enum class login_outcome { admitted, unknown, locked_out };

struct login_prediction {
    login_outcome is = login_outcome::locked_out;
    std::string rejected_by{};  // the name of a rule; empty: none matches
};

// Whether the rules let the client try to authenticate.
[[nodiscard]] login_prediction predict_login(const std::vector<api::hba_rule>& rules,
                                             const hba_client& client);

// False if the client is admitted however the uncertain rules match.
[[nodiscard]] bool may_be_locked_out(const std::vector<api::hba_rule>& rules,
                                     const hba_client& client);

// "host shop app 10.0.0.0/8"
[[nodiscard]] std::string hba_rule_name(const api::hba_rule& rule);

// "10.0.0.0/8" for an address and a mask as pg_hba_file_rules shows them.
[[nodiscard]] std::string cidr_of(const std::string& address, const std::string& mask);

}  // namespace repld
