// A pause for work on the primary's server, and how that is stopped and started in it by a command
// that replaces its data.
#pragma once

#include <functional>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"
#include "core/result.hpp"

namespace repld {

class local_node;
class node_parts;

// A majority that does not answer in time may still agree later. So an error comes when state()
// says for good whether the cluster is paused for this; until then the server runs on. It comes
// earlier when the work is not `wanted` any more (empty: it always is), or after two minutes. A
// pause that is agreed on after that is ended by work_pause_watch, if it has a number. Errors:
// those of a change of the register.
[[nodiscard]] task<result<void>> pause_for_work(local_node& here, pause_note note,
                                                std::function<bool()> wanted = {});

// Waits until the core or a majority says that no other node leads. Errors: needs_person.
[[nodiscard]] task<result<void>> may_start_own(local_node& here);

// Succeeds also when the server is down already.
[[nodiscard]] task<result<void>> stop_own(node_parts& here);
// Starts the server as the primary that it was, unless another node may lead meanwhile. Succeeds
// also when it runs already. Errors: needs_person, those of a start.
[[nodiscard]] task<result<void>> start_own(node_parts& here);

}  // namespace repld
