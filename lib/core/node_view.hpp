// The state of a node for people, and for programs that start PostgreSQL. Derived; no decision uses
// it.
#pragma once

#include <array>
#include <cstddef>
#include <set>
#include <string>

#include "core/next_step.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

// idle: not in a cluster, or running on a copy of another machine's state.
enum class election_role { idle, follower, candidate, leader };

[[nodiscard]] inline std::string to_string(election_role role) {
    constexpr std::array names{"idle", "follower", "candidate", "leader"};
    return names.at(static_cast<std::size_t>(role));
}

struct node_view {
    election_role role = election_role::idle;
    std::string state;     // one sentence: its present work and the reason
    bool follows = false;  // `state` says only that it follows its leader
    ballot promised{};
    node_id leader = 0;  // the holder of a lease that runs, as this node knows; 0: none
    duration lease_left{};
    bool writable = false;
    bool taking_over = false;  // leader only: it refuses changes until it is promoted or confirmed
    std::size_t voters = 0;
    std::size_t reached = 0;  // leader only: voters that answered lately
    bool has_quorum = false;
    bool removed = false;  // the newest value that it has heard of does not list it
    std::string why_not_candidate;
    std::string why_not_successor;  // even at an operator's request
    bool state_written = true;      // its promises reach the disk
    // R27: the upstream of its standby at present (0: none yet, or no primary is known), and the
    // reason when it is not the one that people chose.
    node_id upstream = 0;
    std::string upstream_reason;
    duration paused_for{};  // leader only: since the pause was committed, or this daemon took it up
    duration leading_for{};  // leader only: since its election, or since this daemon took over
    std::size_t failovers_lately = 0;  // seen by this node inside the window of failover_limit
    // How long failover_limit still prevents an automatic failover; 0: it does not.
    duration failovers_rest{};
    std::set<node_id> awaited{};  // the members whose answer its election is waiting for
    standby_step step{};          // of a data node that follows a leader
    bool step_failed = false;     // its last start or rejoin
};

// Whether the server of this host may start in its former role, also as a primary (R32).
struct start_verdict {
    bool as_it_is = false;
    std::string reason;       // one sentence, either way
    duration lease_left{};    // where the lease is the reason
    bool stays_down = false;  // R58: nor may it start as a standby
};

}  // namespace repld
