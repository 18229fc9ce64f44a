// Decides which standbys of a restored cluster are cloned, and clones them.
//
// A standby that has WAL from after the target can only be cloned. `cluster restore` says so before
// it begins, and the person consents for these standbys. For any other need of a standby the
// setting `rejoin` counts, and the standby's own daemon acts. If the setting is `follow`, no
// standby is cloned before a person asks for it on that host.
#pragma once

#include "async/asio.hpp"
#include "commands/answers.hpp"
#include "core/cluster_state.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "operations/restore/restore_note.hpp"
#include "status/status_message.hpp"

namespace repld {

class node_parts;

// The error in the answer of a command, or success.
[[nodiscard]] result<void> outcome_of(const json& reply);

// --- pure ---------------------------------------------------------------------------------------

// The effect of a restore to `target` on a standby.
enum class standby_fate {
    stays,      // it has nothing from after the moment
    cloned,     // it has more
    perhaps,    // it is cloned if it has more, which is not known
    by_person,  // it is not cloned before a person asks for it
};
// `seen`: its last status; null: none is known.
[[nodiscard]] standby_fate fate_of(rejoin_policy allowed, const restore_target& target,
                                   const node_status* seen);

// True if the restored cluster has left WAL that this standby has, and the setting `rejoin` is not
// `follow`.
[[nodiscard]] bool may_clone(const cluster_state& known, const node_status* seen);

struct led_back_view {
    node_id self = 0;
    node_id leader = 0;    // 0: none is known
    bool leads = false;    // this node, at this moment
    bool settled = false;  // every standby follows, or waits for a person
};
// True if this node has no more to do for the standbys. A leader that waits for its lease goes on.
[[nodiscard]] bool has_led_back(const led_back_view& v);

// ------------------------------------------------------------------------------------------------

// Clones the standbys that may be cloned, one at a time, so that the others go on serving readers.
// Tries again until all standbys are settled. Then it removes the note and the files of the
// restore.
[[nodiscard]] task<void> lead_standbys_back(node_parts& here, restore_note note);

}  // namespace repld
