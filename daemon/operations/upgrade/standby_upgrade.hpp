// After a major upgrade (R40), a standby that still has the old data gets the new data from the
// primary, by linking its own files or by a clone. The standbys do so one after the other and
// without a command. Their state is on disk, so a restarted daemon simply continues.
#pragma once

#include <cstdint>

#include "node/scheduler.hpp"
#include "operations/upgrade/upgrade_context.hpp"

namespace repld {

class standby_upgrade {
public:
    explicit standby_upgrade(const upgrade_context& node) : node_(node) {}
    void add_jobs(scheduler& jobs);

private:
    [[nodiscard]] bool may_be_due() const;
    task<bool> has_old_data();
    [[nodiscard]] bool is_my_turn() const;
    task<void> check();
    task<void> clone();

    const upgrade_context& node_;
    std::uint64_t up_to_date_with_ = 0;  // the cluster's system identifier, once the data has it
    boot_time due_since_{};
    duration backoff_{};  // after a failure in the last run
    unsigned failures_ = 0;
};

}  // namespace repld
