// Changes that a server wrote beyond the fork and loses when it follows the primary. They are
// counted, and their WAL is set aside for people.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/rewind/rewind_wal.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {

struct lost_wal {
    std::uint64_t transactions = 0;
    std::uint64_t bytes = 0;
    bool counted = false;               // false: the two numbers are not known
    bool incomplete = false;            // the WAL has a gap: the two numbers are lower bounds
    std::filesystem::path aside{};      // the folder with the WAL; empty: none
    std::vector<std::string> pruned{};  // older directories beside it that were removed
};
// "losing 3 transactions in 1200 bytes of WAL; the WAL is kept in ..."
[[nodiscard]] std::string describe(const lost_wal& lost);

// Counts only. `last`: the server's last timeline. A timeline between the fork's and `last` is its
// own if it has a history file here.
[[nodiscard]] task<lost_wal> count_lost_wal(local_server& server, wal_fork fork, timeline_id last,
                                            boot_time deadline);

// pg_waldump stops at a gap as it does at the end of the WAL. `end`: a position that the server's
// WAL is known to reach.
void check_for_gap(lost_wal& lost, lsn fork, lsn end);

// Counts the changes and sets their WAL aside, before a clone replaces the data directory. `fork`:
// the position at which `own` was left. Failures are told in the result.
[[nodiscard]] task<lost_wal> set_lost_wal_aside(local_server& server, lsn fork, wal_position own,
                                                std::filesystem::path directory, duration limit);

}  // namespace repld::postgres
