// The checks of a switchover that need no query. The command, its dry run and the advice to switch
// over all make them. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/checks.hpp"
#include "api/obstacle.hpp"
#include "core/cluster_state.hpp"

namespace repld {

using api::finding;

struct switchover_basis {
    const cluster_state* state = nullptr;
    node_id from = 0;
    node_id to = 0;
    bool from_writable = false;
    bool to_reachable = false;
    bool to_streaming = false;
    bool standbys_known = true;   // the old primary's server told which standbys stream from it
    std::uint64_t lag_bytes = 0;  // of the target's flushed WAL, as the primary sees it
    bool to_replay_paused = false;
    std::size_t voters_reached = 0;                             // the old primary included
    api::obstacles commits{};                                   // on the old primary
    std::optional<api::obstacles> takeover = api::obstacles();  // of the target; nothing: unknown
};

// Adds to `found`. False: the target is out of the question, so no further check makes sense.
bool check_switchover_basis(const switchover_basis& basis, std::vector<finding>& found);

// Whole megabytes from one on.
[[nodiscard]] std::string rounded_size(std::uint64_t bytes);

}  // namespace repld
