// What a node may be in the middle of. A job names the situations in which it may run. Pure.
#pragma once

namespace repld {

// A set of situations; the empty set is the normal operation of a member.
enum class situation : unsigned {
    normal = 0,
    non_member = 1U << 0U,   // the node is in no cluster, or has left it
    join = 1U << 1U,         // a join has the server
    upgrade = 1U << 2U,      // a major upgrade has the server
    switchover = 1U << 3U,   // anywhere in the cluster
    server_busy = 1U << 4U,  // the core is changing the server, as in a failover
    shutdown = 1U << 5U,     // the daemon is giving up its lease
    election = 1U << 6U,     // the primary has just been lost, and clients wait for the next
    any = (1U << 7U) - 1,
};

[[nodiscard]] constexpr situation operator|(situation a, situation b) {
    return static_cast<situation>(static_cast<unsigned>(a) | static_cast<unsigned>(b));
}

[[nodiscard]] constexpr situation all_but(situation excluded) {
    return static_cast<situation>(static_cast<unsigned>(situation::any) &
                                  ~static_cast<unsigned>(excluded));
}

[[nodiscard]] constexpr bool includes(situation allowed, situation now) {
    return (allowed | now) == allowed;
}

}  // namespace repld
