#include "change_signal.hpp"

#include <algorithm>
#include <memory>

namespace repld {

namespace {

constexpr duration longest_wait = std::chrono::seconds(1);

}  // namespace

void change_signal::notify() {
    for (asio::steady_timer* one : *waiting_) one->cancel();
    listener();
}

task<void> change_signal::next(boot_time deadline) {
    const duration left = deadline - platform::boot_now();
    asio::steady_timer timer(co_await asio::this_coro::executor, std::min(left, longest_wait));
    waiting_->insert(&timer);
    // Runs also when this wait is cancelled.
    const std::shared_ptr<void> leaves(nullptr,
                                       [all = waiting_, one = &timer](void*) { all->erase(one); });
    co_await timer.async_wait(as_result);
}

}  // namespace repld
