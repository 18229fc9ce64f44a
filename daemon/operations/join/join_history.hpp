// Whether the data of a host that joins can follow the primary. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/join.hpp"
#include "postgres/rewind/rewind_fork.hpp"

namespace repld {

using timeline_list = std::vector<api::history_entry>;

// True unless the reason in a timeline history file is that of a plain promotion: the recovery
// ended at a target that a person had set, or nobody knows why.
[[nodiscard]] bool ended_at_target(std::string_view reason);

// Where the primary's timeline comes from, for the answer to a host that joins: its own timeline
// first, then the earlier ones, and whether a restore ended them. `agreed`: the register's list.
[[nodiscard]] timeline_list history_of(const postgres::server_history& primary,
                                       const std::vector<timeline_entry>& agreed);

struct parting {
    std::string where{};  // for people; empty: the data can follow, or the primary does not tell
    // True: a restore gave up the rest of their WAL, or the reason is unknown. Then only a person
    // may discard the data. False: a failover gave it up, and the host rejoins by itself.
    bool needs_person = false;
};

// Where data that go to `last` left the primary's history. `earlier`: the timelines before that of
// `last`, by the host's own history file; empty when it cannot be read.
[[nodiscard]] parting where_left(const timeline_list& history, const wal_position& last,
                                 const std::vector<postgres::timeline_switch>& earlier);

// R41: finds a timeline number that `own`, the list of this host's earlier era, and the primary's
// history have each given to another election. The history files need not differ then.
[[nodiscard]] parting where_reused(const timeline_list& history, const wal_position& last,
                                   const std::vector<timeline_entry>& own);

}  // namespace repld
