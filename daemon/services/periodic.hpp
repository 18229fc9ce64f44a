// Background work that runs at a fixed interval.
#pragma once

#include <functional>

#include "services/host.hpp"

namespace repld {

// Calls `round` after each `interval`, until the daemon stops. Rounds never overlap.
inline task<void> periodically(host_service& host, duration interval,
                               std::function<task<void>()> round) {
    asio::steady_timer timer(host.loop);
    while (!host.stopped()) {
        co_await host.beat.next(timer, interval);
        if (!host.stopped()) co_await round();
    }
}

}  // namespace repld
