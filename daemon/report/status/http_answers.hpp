// Health checks of load balancers: the question behind each path, and this node's answer. The paths
// and status codes are those that Patroni's users have in their HAProxy files. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "core/cluster_state.hpp"
#include "core/node_view.hpp"
#include "core/result.hpp"
#include "core/server.hpp"
#include "core/types.hpp"
#include "net/http_message.hpp"

namespace repld {

// Whether commits of the primary wait for a standby.
enum class sync_part {
    none,
    each,   // each commit waits for it
    quorum  // each waits for some of several standbys, of which it is one
};
[[nodiscard]] sync_part sync_part_of(const cluster_state& state, node_id standby);

// This node at the moment of a request. Gathered anew for each one: a remembered answer could send
// writes to a server that has lost its lease.
struct health_facts {
    std::string node;
    std::string cluster;  // empty: in none yet
    std::string leader;   // the holder of the lease that it knows of; empty: none
    bool witness = false;
    bool paused = false;
    bool serves_reads = true;               // as a standby: not drained, and `reads` is on
    std::optional<std::string> no_leader;   // why it does not hold the lease; nothing: it does
    std::optional<std::string> no_primary;  // why clients may not write here; nothing: they may
    server_state server = server_state::none;
    std::string server_reason;  // why it is not up, or does not stream
    bool streaming = false;
    bool disconnected = false;  // a primary accepts writes, and this standby does not receive them
    bool delayed = false;       // by recovery_min_apply_delay, or because replay is paused
    bool damaged = false;       // it refuses every session
    sync_part synchronous = sync_part::none;
    // Behind the primary, as far as that one has told lately; nothing: not known.
    std::optional<std::uint64_t> lag_bytes;      // not replayed
    std::optional<std::uint64_t> missing_bytes;  // not even received
    std::uint64_t lag_bytes_ready = 0;  // more than that is not ready, unless the request says
    timeline_id timeline = 0;
    int server_version = 0;

    [[nodiscard]] bool standby() const { return server == server_state::standby; }
    [[nodiscard]] bool up() const { return standby() || server == server_state::primary; }
};

// For a node that leads: the reason why clients may not write to its server now, or nothing.
// `unenforced`: a pause is agreed, so no other node is elected and no server is fenced, even after
// the end of the lease. `view` is of this moment.
[[nodiscard]] std::optional<std::string> why_not_writable(const node_view& view,
                                                          server_state server, bool unenforced);

// The answer to a health check; nothing if the path is none.
[[nodiscard]] std::optional<net::http_answer> answer_health(const net::http_request& request,
                                                            const health_facts& facts);

// The key "/service/CLUSTER/leader" as Patroni keeps it in etcd and vip-manager asks for it with
// etcd's version 2. Its value is the name of this node while clients may write here, else empty: an
// older word of another primary could leave an address on two hosts. Nothing if the path is none.
[[nodiscard]] std::optional<net::http_answer> answer_leader_key(const net::http_request& request,
                                                                const health_facts& facts);

// A limit on the lag as Patroni reads it: "10MB", "16 kB", "1.5GB", "0x400", "1048576". Errors:
// usage.
[[nodiscard]] result<std::uint64_t> read_lag(std::string_view text);

// The JSON in one line, also if its texts have several.
[[nodiscard]] std::string json_text(const nlohmann::json& value);

}  // namespace repld
