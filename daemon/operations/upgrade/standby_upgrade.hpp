// After a major upgrade (R40), a standby that still has the old data gets the new data from the
// primary, by linking its own files or by a clone. The standbys do so one after the other and
// without a command. Their state is on disk, so a restarted daemon simply continues.
#pragma once

#include <cstdint>

#include "operations/upgrade/upgrade_context.hpp"

namespace repld {

class standby_upgrade {
public:
    explicit standby_upgrade(const upgrade_context& node) : node_(node), timer_(node.host.loop) {}
    task<void> run();
    void stop() { timer_.cancel(); }

private:
    [[nodiscard]] bool may_be_due() const;
    task<bool> has_old_data();
    [[nodiscard]] bool is_my_turn() const;
    task<void> clone();

    const upgrade_context& node_;
    asio::steady_timer timer_;
    std::uint64_t up_to_date_with_ = 0;  // the cluster's system identifier, once the data has it
    boot_time due_since_{};
    boot_time not_before_{};
    unsigned failures_ = 0;
};

}  // namespace repld
