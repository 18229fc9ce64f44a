// How long a node has known no leader. Pure.
#pragma once

#include <optional>

#include "core/time.hpp"

namespace repld {

class leader_absence {
public:
    explicit leader_absence(boot_time start_of_daemon) : since_(start_of_daemon) {}

    // After each change of the core.
    void look(bool one_is_known, boot_time now) {
        if (one_is_known)
            since_.reset();
        else if (!since_)
            since_ = now;
    }
    // The election after a failure takes a second. If there is no leader for much longer, none
    // comes by itself, and a person who asks for it is told so at once.
    [[nodiscard]] bool ends_soon(boot_time now) const {
        return !since_ || now - *since_ < std::chrono::seconds(10);
    }

private:
    std::optional<boot_time> since_;  // nothing: one is known
};

}  // namespace repld
