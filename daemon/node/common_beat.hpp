// Lets a loop outside the scheduler wait for the same moments as the jobs. Event loop only.
#pragma once

#include <list>
#include <memory>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "node/beat_phase.hpp"

namespace repld {

class common_beat {
public:
    // Waits on `timer` for `interval`, or until a strike shortly before that. Cancelling the timer
    // ends the wait.
    task<void> within(asio::steady_timer& timer, duration interval);
    // The loop is awake now, as it is at each heartbeat.
    void strike();

private:
    struct sleeper {
        asio::steady_timer* timer;
        boot_time from;  // a strike before that is too early
    };

    // Shared, because coroutines that still wait are destroyed with the loop, after this object.
    std::shared_ptr<std::list<sleeper>> sleepers_ = std::make_shared<std::list<sleeper>>();
    boot_time first_ = boot_time::max();  // no strike before that wakes anybody
    beat_phase phase_;
};

}  // namespace repld
