#include "common_beat.hpp"

#include <algorithm>

#include "platform/boottime.hpp"

namespace repld {

namespace {

constexpr duration earlier_at_most = std::chrono::milliseconds(250);

}  // namespace

task<void> common_beat::next(asio::steady_timer& timer, duration interval) {
    // Longer than the time between two heartbeats, or it would end just before each of them.
    co_await rest(timer, interval, interval * 9 / 8);
}

task<void> common_beat::within(asio::steady_timer& timer, duration interval) {
    co_await rest(timer, interval, interval);
}

void common_beat::strike() {
    const boot_time now = platform::boot_now();
    if (now < first_) return;
    first_ = boot_time::max();
    for (const sleeper& each : *sleepers_) {
        if (now >= each.from)
            each.timer->cancel();
        else
            first_ = std::min(first_, each.from);
    }
}

task<void> common_beat::rest(asio::steady_timer& timer, duration interval, duration longest) {
    const duration earlier = std::min(interval / 4, earlier_at_most);
    const boot_time from = platform::boot_now() + interval - earlier;
    first_ = std::min(first_, from);
    sleepers_->push_back({&timer, from});
    // Runs also when this wait is cancelled.
    const std::shared_ptr<void> leaves(
        nullptr,
        [all = sleepers_, place = std::prev(sleepers_->end())](void*) { all->erase(place); });
    timer.expires_after(longest);
    co_await timer.async_wait(as_result);
}

}  // namespace repld
