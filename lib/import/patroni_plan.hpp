// Makes repld's files from Patroni's, and plans the move. The data stays in place. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "import/move_plan.hpp"
#include "import/patroni_conf.hpp"

namespace repld::import {

// What the tags of a member mean to Patroni.
struct patroni_tags {
    bool nofailover = false;
    std::int64_t failover_priority = 1;
    bool nosync = false;
    bool noloadbalance = false;
    bool nostream = false;
    std::string replicatefrom{};
    bool operator==(const patroni_tags&) const = default;
};

struct patroni_member {
    std::string name{};
    std::string host{};
    std::string port{};
    bool is_primary = false;
    patroni_conf conf{};  // its own file if `has_own_file`, else that of the first member
    bool has_own_file = true;
    std::string seen_from{};  // the address of its connection to the primary; may be empty
};

// The systemd units of this host. The other hosts are assumed to be alike.
struct host_units {
    std::string patroni = "patroni";
    bool patroni_in_etc = false;               // its file is where the mask has to go
    std::string postgres{};                    // empty: none can run this server
    std::filesystem::path debian_directory{};  // of that unit; empty: Red Hat's layout
    std::vector<std::string> included{};       // what postgresql.conf includes from its directory
    bool has_sudo = true;
};

struct patroni_cluster {
    std::vector<patroni_member> members{};  // the first is this host
    patroni_conf dynamic{};
    int major_version = 0;    // of Patroni; 0: not known
    bool local_login = true;  // the superuser can log in by the socket, without a password
    std::vector<std::string> warnings{};
    host_units units{};
    // Parameters of the running primary, if it has answered.
    std::optional<std::string> synchronous_standby_names{};
    std::optional<bool> ssl{};
};

// Errors: configuration (the name, the data directory or the address is missing).
[[nodiscard]] result<patroni_member> patroni_member_of(patroni_conf conf);

// Errors: refused (Citus, a standby cluster, nostream), configuration.
[[nodiscard]] result<move_plan> plan_patroni_move(patroni_cluster cluster,
                                                  const config::conninfo_check& check,
                                                  const std::filesystem::path& directory = {});

// --- parts of it, for the sources of this directory ---

[[nodiscard]] patroni_tags tags_of(const patroni_conf& conf);
// "10.0.0.1,127.0.0.1:5432", "[::1]:8008" or "db1": the first host, and the port if there is one.
[[nodiscard]] std::pair<std::string, std::string> split_address(std::string text);
[[nodiscard]] bool is_wildcard(const std::string& host);
// Whether the first of unix_socket_directories is relative to the data directory.
[[nodiscard]] bool has_relative_socket(const patroni_conf& conf);
// Empty: "postgres".
[[nodiscard]] std::string custom_superuser(const patroni_conf& conf);
// For the superuser, by the socket.
[[nodiscard]] std::string local_conninfo_of(const patroni_conf& conf);
// Errors: configuration (a command cannot be written on one line).
[[nodiscard]] result<host_file> patroni_host_file(const patroni_cluster& cluster,
                                                  const patroni_member& m, int id);
// The role of every value under repld. Passwords are hidden.
[[nodiscard]] std::vector<option_report> report_patroni_options(const patroni_cluster& cluster);
[[nodiscard]] std::vector<move_step> make_patroni_steps(const patroni_cluster& cluster,
                                                        const move_plan& plan);

}  // namespace repld::import
