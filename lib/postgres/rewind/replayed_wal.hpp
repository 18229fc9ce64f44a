// R26: compares the last record that a standby has replayed with the primary's WAL. It transfers at
// most two pages, and ignores history files, which the archive may have replaced.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/cluster_state.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {

struct replayed_wal {
    wal_position end{};
    std::vector<timeline_entry> branch{};  // the primary's timelines, newest first; not empty
    std::uint64_t segment_size = 0;
    std::uint64_t system_identifier = 0;
};

// False: the WAL certainly differs. Precondition: by its numbers, `own.end` is on that branch.
// Errors: refused (either side lacks that WAL, or another server answers), those of a connection.
[[nodiscard]] task<result<bool>> has_replayed_same_wal(local_server& server,
                                                       std::string conninfo_text, replayed_wal own,
                                                       boot_time deadline);

}  // namespace repld::postgres
