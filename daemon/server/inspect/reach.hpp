// Tests whether this node can connect to a daemon or a server, by really connecting.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "api/doctor.hpp"
#include "async/asio.hpp"
#include "core/result.hpp"

namespace repld {

class cluster_service;
class host_service;
class peer_service;
struct member;
struct node_services;

// The application_name of a probe. No member can have this name, so a probe never counts as a
// synchronous standby (R21).
inline constexpr const char* probe_application_name = "repld:trial";
inline constexpr duration probe_limit = std::chrono::seconds(2);

enum class sql_kind { query, replication };

// Connects as probe_application_name, and verifies that the server has this system identifier.
[[nodiscard]] task<api::probe_result> probe_server(std::string conninfo, sql_kind kind,
                                                   std::uint64_t system_identifier,
                                                   duration limit = probe_limit);

// Connects as a standby of that node would. `password`: replaces this node's, unless it is empty.
[[nodiscard]] task<api::probe_result> probe_upstream(const host_service& host,
                                                     const cluster_service& cluster, node_id id,
                                                     sql_kind kind = sql_kind::replication,
                                                     std::string_view password = {});

// Runs a query at that node's address, and verifies that no other server has answered. A node
// that is `joining` reports no status, so only the servers of the members count as other servers.
[[nodiscard]] task<api::probe_result> probe_member(const node_services& node, member expected,
                                                   bool joining = false);

// Whether this daemon's environment has PGPASSWORD, which libpq prefers to any password file.
[[nodiscard]] bool has_pgpassword();
[[nodiscard]] std::string pgpassword_hint(const std::string& node);
// Nothing: `failure` is not about a TLS certificate.
[[nodiscard]] std::optional<std::string> certificate_hint(const std::string& failure);

// What to do about a connection from `from` to the server of `to` that has failed.
[[nodiscard]] std::string login_hint(const member& from, const member& to,
                                     const api::probe_result& failed);

// The state of the link between the two daemons.
[[nodiscard]] api::probe_result link_state(const peer_service& peers, node_id id);

struct server_identity {
    std::string instance;  // the postmaster's start time in microseconds, and the system identifier
    std::string address;   // as the server sees it
    std::string system_identifier;
    std::string port;
    bool writable = false;
};

[[nodiscard]] task<result<server_identity>> identify_server(std::string conninfo);

struct address_check {
    std::optional<error> wrong{};        // it leads to another server
    std::optional<error> unreachable{};  // other hosts will not be able to connect either
};

// Verifies that postgres.conninfo leads to the server of this host, and not to a proxy, another
// node or a virtual address. If no server runs here, nothing may answer. `passfile`: repld's own;
// may be empty. `binding`: whether to require channel binding, if the string leaves that open.
[[nodiscard]] task<address_check> check_own_address(const host_service& host, std::string passfile,
                                                    bool server_runs, bool binding);

}  // namespace repld
