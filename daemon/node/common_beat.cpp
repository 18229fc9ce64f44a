#include "common_beat.hpp"

#include <algorithm>

#include "platform/boottime.hpp"

namespace repld {

void common_beat::strike() {
    const boot_time now = platform::boot_now();
    phase_.note_beat(now);
    if (now < first_) return;
    first_ = boot_time::max();
    for (const sleeper& each : *sleepers_) {
        if (now >= each.from)
            each.timer->cancel();
        else
            first_ = std::min(first_, each.from);
    }
}

task<void> common_beat::within(asio::steady_timer& timer, duration interval) {
    const boot_time now = platform::boot_now();
    const auto [from, latest] = phase_.plan(now, interval, true);
    first_ = std::min(first_, from);
    sleepers_->push_back({&timer, from});
    // Runs also when this wait is cancelled.
    const std::shared_ptr<void> leaves(
        nullptr,
        [all = sleepers_, place = std::prev(sleepers_->end())](void*) { all->erase(place); });
    timer.expires_after(latest - now);
    co_await timer.async_wait(as_result);
}

}  // namespace repld
