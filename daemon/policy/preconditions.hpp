// Preconditions that several commands share. Pure.
#pragma once

#include <optional>

#include "api/checks.hpp"
#include "policy/snapshot.hpp"

namespace repld {

// Adds the command that makes a failed check pass, as data and to its hint.
[[nodiscard]] api::finding needs_first(api::finding failed, api::invocation first);
[[nodiscard]] api::finding refusal_in_pause(const pause_note& pause);

enum class absence_effect {
    none,
    degrades,  // commits continue with fewer synchronous standbys
    blocks     // only this needs an operator's consent
};
// What it means for commits to stop `standby` while the `streaming` standbys continue.
[[nodiscard]] absence_effect effect_of_absence(const cluster_state& state,
                                               const node_set& streaming, node_id standby);
// Whether commits would block if that node's server were stopped now. A clone and a stop of that
// server then need --force.
[[nodiscard]] bool commits_depend_on(const cluster_snapshot& now, node_id id);

}  // namespace repld
