// Which replication clients give way to a standby that commits are waiting for. Pure.
#pragma once

#include <vector>

#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// Empty unless a commit has waited for seconds and max_wal_senders has no room for a clone. Then as
// few as make that room, of the clients that transfer no WAL, such as those that wait for those
// very commits to create a logical slot. One that streams gives way only if no slot at all is free.
// Never a base backup, a synchronous standby, a connection of repld's or a member's, or a session
// whose own commit waits.
[[nodiscard]] std::vector<sender_facts> walsenders_in_the_way(const observation& seen,
                                                              const member_names& members);

}  // namespace repld::postgres
