// Decisions of the major upgrade of PostgreSQL (R40): what `cluster abort` means, whether a trial
// has room, and which standby may keep its own files. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

// `cluster abort` does not say what it means.
struct abort_view {
    bool upgrade = false;     // one is under way on this node
    bool new_serves = false;  // its new server does: only the statistics are missing
    bool switchover = false;  // one is under way, or waits to begin
    bool leads = false;       // this node
    bool another_leads = false;
};
enum class abort_target {
    upgrade,    // this node undoes its upgrade, also while it has no majority
    operation,  // this node is the leader, and undoes the switchover, or says that there is none
    ask_leader
};
[[nodiscard]] abort_target target_of_abort(const abort_view& v);

// The times of files tell which of them a server has changed, unless somebody has set the clock.
// Both: the wall clock less the clock of the boot, before and now.
[[nodiscard]] bool clock_was_set(duration before, duration now);

// Free bytes that a trial of the upgrade needs for a copy of a server of this size.
[[nodiscard]] std::uint64_t room_for_trial(std::uint64_t bytes);
// True if the trial has to end, with so many bytes free: the copied server writes to the same disk,
// and would stop on a full one. The WAL of a long copy may take more than was expected.
[[nodiscard]] bool fills_the_disk(std::uint64_t free_bytes);

// A server of the old version when it has stopped.
struct stopped_server {
    std::uint64_t system_identifier = 0;
    bool clean = false;         // shut down, and not killed
    wal_position checkpoint{};  // where the record of the last one begins
    lsn end{};                  // of the WAL that it has written, or replayed
    bool checksums = false;     // of its data pages
    bool operator==(const stopped_server&) const = default;
};

// A standby whose last checkpoint is the one with which the primary was shut down has the same
// tables: it may link its files in place of a clone. Empty: it may; else why not, for people.
[[nodiscard]] std::string why_no_links(const stopped_server& primary,
                                       const stopped_server& standby);

}  // namespace repld
