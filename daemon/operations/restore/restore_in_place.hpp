// `cluster restore --to`: the cluster goes on from a moment in the past.
#pragma once

#include "async/asio.hpp"
#include "commands/answers.hpp"
#include "core/result.hpp"
#include "net/rpc.hpp"
#include "operations/restore/restore_note.hpp"

namespace repld {

class node_parts;

// Changes nothing. Errors: refused, with the reason why this node cannot restore the cluster now.
[[nodiscard]] task<result<void>> may_restore_in_place(node_parts& here);

// The restored data take the place of the cluster's. Precondition: a server beside the cluster
// shows them. After an error the old data serve again, or the error names the remedy.
// `inspected`: people had that server before, and may have written there. Then an error removes
// none of the restored data.
[[nodiscard]] task<result<restore_note>> put_in_place(node_parts& here, bool inspected,
                                                      net::progress_sink progress);

// Finishes a restore in place that the end of a daemon or of a host has interrupted. If the
// restored data were not started yet the old ones serve again. Otherwise the cluster goes on with
// the restored ones. Returns a text for people that says which; it is empty if no restore was
// interrupted.
[[nodiscard]] task<result<std::string>> finish_restore(node_parts& here,
                                                       net::progress_sink progress);

// The same at the start of the daemon. The text becomes an event. In a pause that is not the
// restore's own it waits for a person.
[[nodiscard]] task<void> finish_restore_at_start(node_parts& here);

}  // namespace repld
