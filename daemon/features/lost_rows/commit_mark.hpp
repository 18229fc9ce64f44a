// Evidence of which commits a primary had returned to their clients. A commit that waits for a
// standby counts as running, so a snapshot covers the past. PostgreSQL logs each cancelled wait, so
// the log covers the time since.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "api/damage.hpp"

namespace repld::lost {

struct log_place {
    std::string file{};  // empty: a cancelled wait would leave no line that repld can read
    std::uint64_t inode = 0;
    std::uint64_t offset = 0;
    bool rotates = false;  // the logging collector continues in other files of that directory
    bool operator==(const log_place&) const = default;

    void fields(auto& field) { API_FIELDS(file, inode, offset, rotates); }
};

struct commit_mark {
    int version = 1;
    std::uint64_t system_identifier = 0;
    timeline_id timeline = 0;
    log_place log{};
    std::string snapshot{};  // pg_current_snapshot(), taken after `log`
    bool held = false;       // as in api::tail_facts
    bool operator==(const commit_mark&) const = default;

    void fields(auto& field) {
        API_FIELDS(version, system_identifier, timeline, log, snapshot, held);
    }
};

// The end of that file, which is synced so that a power failure leaves it at least as long. This
// and the next function block on the disk.
[[nodiscard]] log_place find_log_place(const std::filesystem::path& file, bool rotates,
                                       const log_place& before);

// For the transactions of a tail that was written on the mark's timeline.
[[nodiscard]] api::early_return find_early_return(const commit_mark& mark,
                                                  const std::vector<std::uint32_t>& xids);

}  // namespace repld::lost
