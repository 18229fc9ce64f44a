// The choices of a script (script.hpp) for a run, besides its schedule. In a run by schedule alone
// every field keeps the value that it has here, and changes nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "core/action.hpp"
#include "core/event.hpp"

namespace repld::sim {

// Short, as the runs are.
inline constexpr duration usual_sender_timeout = std::chrono::milliseconds(1500);

// Choices for the whole run.
struct direction {
    // Told of every action of a core before it is carried out.
    std::function<void(node_id, const action&)> acts;
    // Told when a standby was pointed at an upstream (R27).
    std::function<void(node_id)> points;
    // A moment that the script has asked for.
    std::function<void(std::uint32_t slot)> due;
    // How long a message takes on a link that is not cut; nothing: it is lost.
    std::function<std::optional<duration>(node_id from, node_id to, const message&)> route;
    bool clients_write = true;
    // How long a walsender keeps a standby that has fallen silent.
    duration wal_sender_timeout = usual_sender_timeout;
    bool ends_at_finding = true;
};

// Choices for one host.
struct arrangement {
    // --- its daemon
    duration begins_after{};  // its first step, after its state was read
    bool hands_out_wal = true;
    bool operation_runs = false;
    bool withholds = false;   // as in server_observation
    duration hands_out_in{};  // its unsent WAL takes this long, and keeps coming
    bool has_promotion_hook = false;
    promotion_verdict owner_says = promotion_verdict::agreed;
    duration owner_takes = std::chrono::milliseconds(100);
    // --- its guard
    bool guard_answers = true;  // otherwise it takes no order either
    // --- its PostgreSQL
    bool marked = true;  // with the name of the cluster, while its node is a member
    bool fails_to_start = false;
    duration slow_start{};
    bool archive_hangs = false;
    bool backups_diverge = false;  // it has a clone_command, whose copies replay past the fork
    bool repairs_diverge = false;  // so does every rewind and clone
    bool holds_pause = false;
    std::uint64_t system_identifier = 0;  // of its data; 0: the cluster's
    bool remote_apply = false;            // commits wait for replay
    bool delayed = false;                 // recovery_min_apply_delay
    fitness fit = fitness::unknown;
    bool restores = false;     // a standby: recovers to a point in time
    node_set cannot_follow{};  // servers that did not let this one stream from them
};

}  // namespace repld::sim
