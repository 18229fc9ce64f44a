// Waits for the end of an outage as clients see it, and for standbys that are about to become
// synchronous.
#pragma once

#include <optional>
#include <vector>

#include "node/services.hpp"

namespace repld {

// Decides from successive observations of a new or restarted primary whether it acknowledges
// commits. A connected standby is not enough: it may be far behind, or not replay. Pure.
class commit_watch {
public:
    [[nodiscard]] bool acknowledges(const postgres::observation& seen);

private:
    std::optional<lsn> first_end_;  // of the WAL
    std::vector<postgres::sync_wait> waiting_;
};

// Returns how long it took until this node's server acknowledged commits; zero if it already did.
// Nothing: not by `deadline`, or this node no longer leads.
task<std::optional<duration>> await_commits(const node_services& node, boot_time deadline);

// R21: whether the primary will make that standby a holder of every commit once it has caught up,
// and has not done so yet.
[[nodiscard]] bool is_due_as_synchronous(const cluster_state& state, node_id standby);

// For the end of a command that has brought `standby` back, so that the next one does not find the
// cluster degraded. A standby that stays away or has a long backlog ends the wait too.
task<void> await_synchronous(const node_services& node, node_id standby,
                             net::progress_sink progress);
// The same for all standbys that stream now.
task<void> await_synchronous_standbys(const node_services& node);

}  // namespace repld
