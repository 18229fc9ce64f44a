// Finds where two servers parted, by their timeline histories. Pure.
#pragma once

#include <optional>
#include <vector>

#include "core/types.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {

// The timeline of a server, and the timelines before it (none for timeline 1).
struct server_history {
    timeline_id timeline = 0;
    std::vector<timeline_switch> earlier{};
};

struct fork_point {
    timeline_id timeline = 0;  // the last one that both share
    lsn at{};
};

// nullopt: they share no timeline, or are on the same one. If one history is the beginning of the
// other, the fork is where the longer one continues.
[[nodiscard]] std::optional<fork_point> find_fork(const server_history& own,
                                                  const server_history& source);

// WAL that both servers have if their histories mean the same.
struct shared_wal {
    // The timelines whose segments may have it: its own, then those that continue it.
    std::vector<timeline_id> own{};
    std::vector<timeline_id> source{};
    lsn begin{};  // of its timeline; 0 for the first one
    lsn end{};
};
// The part of one timeline directly before `limit`. Precondition: `limit` is not beyond the fork.
// nullopt: there is none.
[[nodiscard]] std::optional<shared_wal> shared_below(const server_history& own,
                                                     const server_history& source, lsn limit);

// The first timeline that begins at the same place in both histories, but for different reasons:
// each promotion writes its own history file. 0: none.
[[nodiscard]] timeline_id other_promotion(const server_history& own, const server_history& source);

}  // namespace repld::postgres
