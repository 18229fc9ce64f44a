// Lets periodic work wait for the same moments. To wake a sleeping process costs more than most of
// the work for which it wakes. Event loop only.
#pragma once

#include <list>
#include <memory>

#include "async/asio.hpp"
#include "core/time.hpp"

namespace repld {

class common_beat {
public:
    // Waits on `timer` for about `interval`, until a strike if there is one. Cancelling the timer
    // ends the wait.
    task<void> next(asio::steady_timer& timer, duration interval);
    // The same, but never longer than `interval`.
    task<void> within(asio::steady_timer& timer, duration interval);
    // The loop is awake now, as it is at each heartbeat.
    void strike();

private:
    struct sleeper {
        asio::steady_timer* timer;
        boot_time from;  // a strike before that is too early
    };
    task<void> rest(asio::steady_timer& timer, duration interval, duration longest);

    // Shared, because coroutines that still wait are destroyed with the loop, after this object.
    std::shared_ptr<std::list<sleeper>> sleepers_ = std::make_shared<std::list<sleeper>>();
    boot_time first_ = boot_time::max();  // no strike before that wakes anybody
};

}  // namespace repld
