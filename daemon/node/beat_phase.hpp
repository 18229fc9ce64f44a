// When periodic work runs, so that it coincides with the heartbeats. Waking a sleeping process
// costs more than most of the work that it wakes for. Pure.
#pragma once

#include "core/time.hpp"

namespace repld {

class beat_phase {
public:
    struct window {
        boot_time earliest;  // from then on a beat starts the work
        boot_time latest;    // without a beat
    };

    void note_beat(boot_time now) { last_beat_ = now; }
    // For work that has just ended. `never_late`: it exceeds its interval by a timer's jitter at
    // most.
    [[nodiscard]] window plan(boot_time now, duration interval, bool never_late) const;

private:
    boot_time last_beat_{};
};

}  // namespace repld
