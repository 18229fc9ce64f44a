// The nodes of a repmgr cluster from its own table, and facts of their servers. Plain values;
// repmgr_schema.hpp reads them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/error.hpp"

namespace repld::import {

enum class repmgr_role { primary, standby, witness };
[[nodiscard]] const char* to_string(repmgr_role role) noexcept;

// Facts of a server. A setting is empty if the role may not read it.
struct server_facts {
    std::string data_directory{};
    std::string synchronous_standby_names{};
    std::string shared_preload_libraries{};
    bool in_recovery = false;
    bool rewindable = true;  // data checksums or wal_log_hints
    bool ssl = false;
    int version = 0;     // 150004
    int slots_free = 0;  // of max_replication_slots
    int timeline = 0;
    std::uint64_t system_identifier = 0;
    std::string started{};  // when; no two servers of a cluster have it in common
    // The two ends of the connection that asked, as the server sees them.
    std::string address{};
    std::string client{};
};

struct repmgr_node {
    int id = 0;
    std::string name{};
    repmgr_role role = repmgr_role::standby;
    std::optional<int> upstream{};
    bool active = true;
    // It was the primary before a failover: its data may have left the cluster's history.
    bool former_primary = false;
    std::string location = "default";
    int priority = 100;
    std::string conninfo{};
    std::string slot_name{};
    std::optional<server_facts> facts{};  // absent: not asked, or no answer
    std::string silence{};                // why there was no answer
};

// Where connections of `node` come from, for pg_hba.conf. PostgreSQL looks for the name of an
// address there, and Debian's /etc/hosts gives a host's own name to 127.0.1.1; so an address that
// servers have seen counts before a name. Empty: none is known.
[[nodiscard]] std::string seen_address(const repmgr_node& node,
                                       const std::vector<repmgr_node>& nodes, bool local);

// The primary with the newest history. The servers themselves say that they are primaries. Null:
// none is writable.
[[nodiscard]] const repmgr_node* newest_primary(const std::vector<repmgr_node>& nodes);

// Why the server that `own` tells of must not lead a new cluster: another one that `nodes` names
// has a newer history or is writable too, or nobody could be asked whether one has. `own` may be in
// `nodes`. A person has said that the servers `lost` are gone for good: their silence counts for
// nothing, their answer does. Nothing: it may.
[[nodiscard]] std::optional<error> why_not_leader(const server_facts& own,
                                                  const std::vector<repmgr_node>& nodes,
                                                  const std::vector<std::string>& lost = {});

}  // namespace repld::import
