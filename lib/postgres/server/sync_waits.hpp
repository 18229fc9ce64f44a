// Commits whose wait for synchronous standbys was cancelled. PostgreSQL then reports success with a
// warning (syncrep.c, SyncRepWaitForLSN), although no standby has confirmed the commit.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace repld::postgres {

// A session whose commit waits, or waited.
struct sync_wait {
    pid_t pid = 0;
    std::string session{};    // pid and start of the backend: never the same twice
    std::string statement{};  // when the waiting statement began; text, only compared
    std::string user{};
    std::string database{};
    std::string application{};
    bool operator==(const sync_wait&) const = default;
};

}  // namespace repld::postgres
