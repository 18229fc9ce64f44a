// Decides which standbys of a restored cluster are cloned, and clones them.
//
// A standby with WAL from after the target can only be re-cloned. `cluster restore` says so before
// it begins, so the operator has consented for these standbys. Anything else that a standby needs
// is up to its own daemon and the setting `rejoin`. If that is `follow`, nothing is cloned.
#pragma once

#include <string>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"
#include "node/node_status.hpp"
#include "operations/restore/target.hpp"

namespace repld {

struct restore_context;

// The effect of a restore to `target` on a standby.
enum class standby_fate {
    stays,             // it has nothing from after the moment
    cloned,            // it has more
    perhaps,           // it is cloned if it has more, which is not known
    left_to_operator,  // only cloned on request
};
// `seen`: its last status; null: none is known.
[[nodiscard]] standby_fate fate_of(rejoin_policy allowed, const restore_target& target,
                                   const node_status* seen);

// True if the restored cluster has left WAL that this standby has, and the setting `rejoin` is not
// `follow`.
[[nodiscard]] bool may_clone(const cluster_state& known, const node_status* seen);

struct standby_progress {
    node_id self = 0;
    node_id leader = 0;    // 0: none is known
    bool leads = false;    // this node, at this moment
    bool settled = false;  // every standby follows, or waits for an operator
};
// True if this node has no more to do for the standbys. A leader that waits for its lease
// continues.
[[nodiscard]] bool standbys_are_done(const standby_progress& v);

// Re-clones the standbys that need it, one at a time so that the others keep serving reads, and
// retries until all are settled. Then removes the journal and the staging directory.
[[nodiscard]] task<void> reclone_standbys(restore_context& context, std::string by);

}  // namespace repld
