// A node's two verdicts. It derives them from what it observes anyway and sends them with its
// status, which every command renders. They depose nobody, and do not affect /primary. Pure.
#pragma once

#include <optional>

#include "api/obstacle.hpp"
#include "core/cluster_state.hpp"
#include "core/node_view.hpp"
#include "node/node_status.hpp"

namespace repld {

struct verdict_facts {
    const cluster_state& state;
    const node_view& view;
    const server_observation& seen;
    const node_status& status;  // without its verdicts
    bool upgrading = false;
    std::string read_only_at{};       // the line that turns default_transaction_read_only on
    std::uint64_t missing_bytes = 0;  // of the primary's WAL
};

// The number of standbys that confirm each commit on the primary, by repld's rule.
[[nodiscard]] unsigned confirming_standbys(const cluster_state& state,
                                           const server_observation& seen);

// Of the leader: at most one, the gravest.
[[nodiscard]] api::obstacles why_no_commits(const verdict_facts& facts);
// Its part that concerns synchronous standbys.
[[nodiscard]] api::obstacles why_commits_wait(const cluster_state& state,
                                              const server_observation& seen);

// Of any other data node, by its own knowledge: others may have more WAL.
[[nodiscard]] api::obstacles why_no_takeover(const verdict_facts& facts);
// Its part that follows from the cluster state, which the leader knows first, and for any release.
[[nodiscard]] api::obstacles agreed_obstacles(const cluster_state& state, node_id id);

// An obstacle that an election does not see: the node would win, and then serve nobody.
[[nodiscard]] std::optional<api::obstacle> defect_of(const node_status& status);
// To a takeover.
[[nodiscard]] bool has_obstacle(const node_status& status, api::obstacle_cause cause);
// False if it is known that a switchover to this node would fail.
[[nodiscard]] bool may_take_over(const node_status& status);

}  // namespace repld
