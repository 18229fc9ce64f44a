// R56: without `strict`, commits wait only for a standby that can confirm them soon. Safety does
// not depend on this verdict, because every change of the list takes the steps of R21.
#pragma once

#include <vector>

#include "core/settings.hpp"
#include "core/time.hpp"

namespace repld {

// What the primary knows about a data node that may be a synchronous standby.
struct sync_facts {
    // For the previous primary, until it has streamed from this one.
    enum class predecessor { no, failed, handed_over };

    bool listed = false;     // commits wait for it now
    bool streams = false;    // through one walsender, and its data counts (R25)
    bool caught_up = false;  // backlog_watch
    bool lags = false;       // it streams more than max_lag behind
    duration silent_for{};   // since its last confirmation, if it owes one or is not connected
    bool blocks = false;     // commits wait for its replay, which will not catch up soon
    bool stops = false;      // it has announced a planned stop
    predecessor was_primary = predecessor::no;

    // From its daemon. All are false if that does not respond.
    bool is_standby = false;
    bool cannot_confirm = false;
    bool withholds = false;  // R20
    bool is_near = false;    // its position is within max_lag of the primary's
};

enum class sync_verdict {
    confirms,  // it is synchronous, or may become so
    awaited,   // it is synchronous and does not confirm now, but is expected to
    left_out
};

// One verdict for each standby, in the same order.
[[nodiscard]] std::vector<sync_verdict> judge_standbys(const cluster_settings& settings,
                                                       const std::vector<sync_facts>& standbys);

}  // namespace repld
