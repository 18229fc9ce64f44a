// Which replication clients give way to a standby that commits are waiting for. Pure.
#pragma once

#include <vector>

#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// Empty unless a commit has waited for seconds and max_wal_senders has no room for a clone. Then
// all clients that transfer no WAL, such as those that wait for those very commits to create a
// logical slot; or else one that streams. Never a base backup, a synchronous standby, a connection
// of repld's or a member's, or a session whose own commit waits.
[[nodiscard]] std::vector<sender_facts> walsenders_in_the_way(const observation& seen,
                                                              const member_names& members);

}  // namespace repld::postgres
