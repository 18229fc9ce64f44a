// The order of the nodes that could become the primary (R37), for elections and for every other
// choice of a successor.
#pragma once

#include <algorithm>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/fitness.hpp"
#include "core/time.hpp"

namespace repld {

struct readiness;

struct contender {
    node_id id = 0;
    wal_position position{};      // the WAL that it would have as the primary
    duration replay_time{};       // until it has replayed that WAL; an estimate
    unsigned refuses = 0;         // the number of nodes that could not stream from it
    unsigned slot_readiness = 0;  // as in server_observation
    fitness fit = fitness::unknown;
};

// From a node's readiness. The caller adds `position` and `refuses`, which depend on the others.
[[nodiscard]] contender contender_of(node_id id, const readiness& ready);

// Whether a server that needs `replay_time` would be writable more than a lease before one that
// needs `other`. Smaller differences are within the error of the estimates.
[[nodiscard]] bool is_much_sooner(const cluster_settings& settings, duration replay_time,
                                  duration other);

// PostgreSQL itself writes up to a page of WAL after a promotion. It contains no commit of a
// client.
inline constexpr std::uint64_t written_unasked = 8192;

// Two servers with the same records may report positions that differ by this much.
inline constexpr std::uint64_t page_header = 40;

// The bytes between two positions on one history; 0 if `own` has all records up to `other`.
[[nodiscard]] inline std::uint64_t wal_lacking(const wal_position& own, const wal_position& other) {
    return other.end.value > own.end.value + page_header ? other.end.value - own.end.value : 0;
}

// R36: in asynchronous mode, a standby that lacks this much WAL is not promoted automatically.
[[nodiscard]] inline bool exceeds_max_lag(const cluster_settings& settings, std::uint64_t missing) {
    return missing > std::max(settings.max_lag_bytes, written_unasked);
}

// R35: in asynchronous mode a candidate waits no longer than this for WAL that is still arriving.
[[nodiscard]] inline duration wal_wait_limit(const cluster_settings& settings) {
    return std::max<duration>(settings.primary_wait, std::chrono::minutes(1));
}

// The best first. Nodes that are not members of `state` are left out.
[[nodiscard]] std::vector<contender> ranked(const cluster_state& state, std::vector<contender> all);

// R37: `behind` should fetch the difference from `ahead` and take over, because that one is unfit
// or would need much longer to open.
[[nodiscard]] bool outweighs_lead(const cluster_settings& settings, const contender& behind,
                                  const contender& ahead);
// The first of `all` that outweighs the lead of `id`; 0: none.
[[nodiscard]] node_id better_after_fetch(const cluster_state& state,
                                         const std::vector<contender>& all, node_id id);

}  // namespace repld
