// How the members tell each other their status: each its changes, and the rest when asked.
#pragma once

#include <nlohmann/json.hpp>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

class node_parts;

// To every member at once, and for this node's own board.
void publish_status(node_parts& here);
// At the end of an interval: to those who are due (status_rounds.hpp), and for the own board.
void tell_status(node_parts& here);
// To one member whose link has just come up.
void send_status(node_parts& here, node_id to);
// The status that a member has told.
void take_status(node_parts& here, node_id from, const nlohmann::json& told);
// False: it has not answered in time.
task<bool> ask_for_status(node_parts& here, node_id of, duration limit);
// Asks members whose last status has grown old, before somebody sees the board. It takes a moment
// at most: one that does not answer stays as it was.
task<void> renew_statuses(node_parts& here);

}  // namespace repld
