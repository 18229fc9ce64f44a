// Uses pg_rewind to bring a server with WAL of its own beyond a fork back to the branch of another
// server. Keeps its configuration and the WAL needed on the way, and records the changes that are
// lost.
#pragma once

#include <filesystem>
#include <functional>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/rewind/lost_wal.hpp"
#include "postgres/server/server_controller.hpp"

namespace repld::postgres {

struct rewind_request {
    std::string source_conninfo{};  // of the new primary; a role that may run pg_rewind's functions
    timeline_id source_timeline = 0;  // waits until the source's control file is on it; 0: any
    timeline_id own_timeline = 0;     // of the divergent WAL
    lsn fork{};                       // where own_timeline was left; 0: not known
    std::filesystem::path aside_directory{};  // gets a folder of divergent WAL; made if missing
    std::filesystem::path state_directory{};  // gets the marker
    duration limit{};                         // for each step before and after pg_rewind
    // pg_rewind itself may take any time, but is ended after this long without progress.
    duration stall_limit = std::chrono::minutes(5);
    // Told the reason for waiting; "": it does not wait.
    std::function<void(const std::string&)> waits_for{};
    timeline_id proven = 0;  // as in branch_question
    // Runs once the marker is written, before pg_rewind changes anything.
    std::function<task<result<void>>()> before_change{};
};

struct rewind_report {
    std::string method{};  // "none" (no rewind was required) or "pg_rewind"
    std::string text{};    // one sentence for the event
    lost_wal lost{};
};

// Ends with the server stopped, standby.signal in place and the local configuration as before, so
// that server_controller::start_as_standby() and follow() can continue. Errors: refused (neither
// wal_log_hints nor checksums, the source not on the timeline in time, or on another branch; the
// server is stopped, and nothing else has changed), needs_person (pg_rewind failed; the marker
// stays, and the directory may only be rewound again or cloned), timed_out, io.
[[nodiscard]] task<result<rewind_report>> rewind(server_controller& server, rewind_request request);

// Puts the host's configuration and logs back after pg_rewind has replaced them. Blocks on the
// disk. Precondition: rewind_interrupted(). Errors: io.
[[nodiscard]] result<void> restore_host_files(const std::filesystem::path& data_directory,
                                              const std::filesystem::path& state_directory);

// True if a rewind has begun and not ended. Such a data directory must not be started.
[[nodiscard]] bool rewind_interrupted(const std::filesystem::path& state_directory);
// Call this after a clone has replaced the data directory.
[[nodiscard]] result<void> clear_rewind_marker(const std::filesystem::path& state_directory);

// False if the server was seen to have neither wal_log_hints nor data checksums. Files do not show
// these settings; rewind() itself checks the control file.
[[nodiscard]] inline bool settings_allow_rewind(const observation& seen) {
    return !seen.in_recovery || !seen.lacks_rewind_support();
}

}  // namespace repld::postgres
