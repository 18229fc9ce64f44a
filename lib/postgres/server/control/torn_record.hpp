// A primary can fail in the middle of a WAL record, and the next timeline then begins where that
// record began. Recovery that has read the first part waits for the rest on the new timeline, for
// as long as the new primary takes to write that much WAL.
#pragma once

#include <filesystem>
#include <optional>
#include <string_view>
#include <vector>

#include "postgres/server/server_base.hpp"

namespace repld::postgres {

// Zeroes the rest of the page at `end`, unless the valid WAL of that timeline ends elsewhere. The
// segment is then not archived. Blocks on the disk. Precondition: no postmaster runs. Errors: io.
[[nodiscard]] result<void> erase_torn_record(const std::filesystem::path& data_directory,
                                             const wal_position& end);

// If the first part fills its segment, recovery requests the new timeline from the next segment on.
// Its walreceiver then reports positions as flushed although it lacks the WAL after the fork.
struct forks_ahead {
    std::vector<wal_position> open{};  // it has no WAL of the next timeline there; oldest last
    bool may_skip = false;             // the old timeline fills the segment of such a fork
    bool has_skipped = false;          // pg_wal has the next timeline's segment after it
};
// `branch`: the cluster's timelines, newest first. `reached`: the timeline that recovery is on; 0:
// that of the control file. Blocks on the disk. Errors: io, corrupt.
[[nodiscard]] result<forks_ahead> examine_forks(const std::filesystem::path& data_directory,
                                                const std::vector<timeline_entry>& branch,
                                                timeline_id reached);

// has_skipped by the newest history file, since the register may not list that timeline yet.
[[nodiscard]] result<bool> has_skipped_fork(const std::filesystem::path& data_directory,
                                            timeline_id reached);

class torn_record_watch {
public:
    explicit torn_record_watch(server_base& server) : server_(server) {}

    // Fills core.start_again if recovery is stuck at a fork, or core.reason if a restart would
    // not help.
    task<void> look(observation& seen, pid_t startup, std::string_view wait_event,
                    boot_time deadline);
    // Call this when the server has left recovery.
    void forget() {
        stall_.reset();
        erased_.reset();
        left_in_place_ = false;
    }
    [[nodiscard]] bool may_be_stuck() const { return stall_.has_value(); }
    // The record that the next start has to erase: until replay has passed it, or for a minute.
    [[nodiscard]] std::optional<wal_position> take();

private:
    struct stall {
        pid_t startup = 0;
        wal_position fork{};
        boot_time due{};
        bool confirmed = false;  // recovery was still waiting when it was due
    };

    [[nodiscard]] bool is_stuck() const { return stall_ && stall_->confirmed; }

    server_base& server_;
    std::optional<stall> stall_{};
    std::optional<wal_position> erased_{};
    boot_time not_before_{};
    bool left_in_place_ = false;  // the restart for `erased_` was made with file_edits off
};

}  // namespace repld::postgres
