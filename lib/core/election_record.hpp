// What a node knew when it won an election, for the summary of a failover. No decision uses it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/ranking.hpp"

namespace repld {

struct election_record {
    cluster_state before;  // as the previous leader left it
    timeline_id timeline = 0;
    wal_position position{};  // of the winner
    node_id last_primary = 0;
    // Of its last heartbeat. Nothing: there was none since this daemon started.
    std::optional<boot_time> last_heard{};
    std::optional<wal_position> last_wal{};  // where its WAL ends, if it has stopped and said so
    std::uint64_t known_loss = 0;            // bytes of its WAL that the winner certainly lacks
    std::string cause{};                     // how its lease ended
    bool requested = false;                  // by an operator
    bool accepted_loss = false;              // by that operator, or the quorum was forced
    std::vector<contender> ranking{};        // the eligible nodes that answered, the best first
    bool rule_verified = false;              // as in last_written
    bool may_have_restored = false;          // as in server_observation
};

enum class failover_loss {
    none,
    known,   // the old primary's WAL ends exactly `bytes` after the new primary's
    unknown  // at least `bytes`; only the old primary knows
};

struct loss_estimate {
    failover_loss is = failover_loss::unknown;
    std::uint64_t bytes = 0;
    // unknown: beyond `bytes`, the old primary acknowledged commits for at most this long.
    std::optional<duration> window{};
};

// False for a switchover, and for a primary that was elected again.
[[nodiscard]] bool is_failover(const election_record& won, node_id winner);
// `unsafe_commits`: synchronous_commit let some commits bypass the standbys.
[[nodiscard]] loss_estimate estimate_loss(const election_record& won, bool unsafe_commits);

}  // namespace repld
