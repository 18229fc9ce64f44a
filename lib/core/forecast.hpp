// What would happen if some members were lost now. The election is judged by remedy_for() and
// ranked(), from each node's own report of its eligibility; the lease by count_votes(); commits by
// the functions of sync_set. `automatic` and a loss of `none` are predicted only when certain.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/readiness.hpp"
#include "core/remedy.hpp"
#include "core/time.hpp"

namespace repld {

struct forecast_input {
    accepted_value current;
    std::map<node_id, readiness> nodes{};  // the reachable members
    // Why the primary acknowledges commits without waiting for standbys; empty: it does not.
    std::string unsafe_commits{};
};

enum class loss_verdict {
    not_needed,  // the primary keeps its role, and writes continue
    automatic,   // a standby is promoted, and writes resume
    manual,      // there is no primary until an operator acts
    blocked,     // there is a primary, but commits wait until an operator acts
    unknown
};

enum class loss_obstacle {
    none,
    // manual
    no_standby,
    paused,
    no_majority,
    synchronous_set,  // the nodes that are certain to have every commit are too few
    no_candidate,
    // blocked
    too_few_standbys,
    // unknown
    no_primary,  // or a switchover, upgrade or restore is in progress
    stale_state,
    missing_link,
    catch_up,  // the candidate would have to fetch WAL from a node that cannot be promoted
    slow_link  // its grants would be too old on arrival
};

enum class commit_loss { none, possible, everything, unknown };

struct forecast {
    loss_verdict verdict = loss_verdict::unknown;
    loss_obstacle obstacle = loss_obstacle::none;
    node_set involved{};      // the nodes that an unknown verdict depends on
    node_id successor = 0;    // the new primary, also after an operator's command; 0: none
    node_set alternatives{};  // standbys that win instead if they have received more WAL by then
    std::optional<duration> downtime{};  // nothing: until an operator acts, or unknown
    bool degrades = false;               // commits continue with fewer synchronous standbys
    commit_loss loss = commit_loss::unknown;
    std::uint64_t lag_bytes = 0;   // of the successor, now
    std::optional<remedy> exit{};  // manual: what `cluster explain` would recommend
    node_set exceed_max_lag{};     // standbys that max_lag excludes
    duration slowness{};           // the part of the downtime that long links and slow disks cause
};

[[nodiscard]] forecast forecast_loss(const forecast_input& input, const node_set& lost);

}  // namespace repld
