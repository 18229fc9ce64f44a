// Whether a standby that reports "streaming" really receives and replays its upstream's WAL.
#pragma once

#include "node/server.hpp"

namespace repld {

// A walreceiver reports "streaming" before its upstream has accepted its slot and position, and
// before recovery has accepted the first record. Either refusal ends it at once.
task<bool> walreceiver_survives(server_service& server);

}  // namespace repld
