// Finds out whether the consumer of a replication slot still lives. After a host has lost its
// power, PostgreSQL shows its slot as in use until wal_sender_timeout passes, and with 0 for hours.
#pragma once

#include <string>

#include "postgres/server/server.hpp"

namespace repld::postgres {

enum class slot_consumer {
    none,    // nothing streams through the slot, or the slot does not exist
    silent,  // streams, but does not answer to newly written WAL
    lives
};

// Writes a few bytes of WAL and waits at most `limit` for the answer. A living standby answers
// within milliseconds. Errors: the server's.
[[nodiscard]] task<result<slot_consumer>> ask_slot_consumer(local_server& server, std::string slot,
                                                            duration limit);

// Ends the server's side of the stream.
[[nodiscard]] task<result<void>> end_slot_consumer(local_server& server, std::string slot,
                                                   duration limit);

}  // namespace repld::postgres
