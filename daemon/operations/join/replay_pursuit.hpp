// Whether a server that replays the archive is catching up with the primary.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>

#include "core/types.hpp"

namespace repld {

// The archive also keeps feeding a server that cannot stream, so replay alone is no progress. A lap
// ends when replay reaches the primary's last known position, and should be shorter than the last.
class replay_pursuit {
public:
    [[nodiscard]] bool lap_is_over(lsn replay) const { return gains() && replay >= goal_; }
    [[nodiscard]] bool gains() const { return setbacks_left_ > 0; }

    void begin_lap(lsn replay, lsn primary) {
        goal_ = std::max(replay, primary);
        const std::uint64_t lead = goal_.value - replay.value;
        if (lead >= std::exchange(lead_, lead)) --setbacks_left_;
    }

private:
    lsn goal_{};
    std::uint64_t lead_ = std::numeric_limits<std::uint64_t>::max();
    int setbacks_left_ = 3;  // for bursts of writes
};

}  // namespace repld
