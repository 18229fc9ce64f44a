// After a major upgrade (R40) a standby with older data gets the new ones from the primary, by
// links to its own files or by a clone. The standbys do so one after the other, without a command,
// even if a daemon dies meanwhile.
#pragma once

#include <cstdint>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

class node_parts;

class standby_upgrade {
public:
    explicit standby_upgrade(node_parts& here);
    task<void> run();
    void stop() { timer_.cancel(); }

private:
    [[nodiscard]] bool may_be_due() const;
    task<bool> has_old_data();
    [[nodiscard]] bool is_my_turn() const;
    task<void> clone();

    node_parts& here_;
    asio::steady_timer timer_;
    std::uint64_t settled_ = 0;  // the identifier that the own data have, as seen last
    boot_time due_since_{};
    boot_time not_before_{};
    unsigned failures_ = 0;
};

}  // namespace repld
