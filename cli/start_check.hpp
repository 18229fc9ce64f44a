// The check before any start of PostgreSQL: is the data directory repld's, and may its server come
// up as a primary? Without a lease it comes up as a standby (R32).
#pragma once

#include <filesystem>
#include <string>

#include "core/result.hpp"
#include "core/time.hpp"
#include "session.hpp"

namespace repld::cli {

enum class dry_run { no, yes };

struct start_question {
    std::filesystem::path data_directory;  // empty: the one of repld.yaml
    duration timeout{};                    // for the daemon's answer
    dry_run only_tell = dry_run::no;
    bool for_unit = false;  // called without --config, as by ExecStartPre=
};

struct start_finding {
    enum class outcome {
        as_it_is,   // this node holds the lease
        standby,    // standby.signal is there, or would be without --dry-run
        left_alone  // no server of a cluster of repld
    };
    outcome what = outcome::standby;
    std::filesystem::path data_directory;
    std::string reason;
    bool written = false;  // standby.signal was made now
};
[[nodiscard]] const char* to_string(start_finding::outcome what) noexcept;

// After success the server in the data directory can come up as a primary only if a lease allows
// it, or if the server is not repld's. Any doubt counts against it. Run as root, the process
// becomes the owner of the data directory for good. Blocks on the disk without limit: see
// bounded_run. Errors: needs_person (standby.signal could not be written), io, configuration.
[[nodiscard]] result<start_finding> check_start(const session& s, const start_question& question);

}  // namespace repld::cli
