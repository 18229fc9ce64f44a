#include "boot_timer.hpp"

#include <sys/timerfd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "platform/boottime.hpp"
#include "platform/os_error.hpp"

namespace repld {

result<void> boot_alarms::open() {
    if (descriptor_.is_open()) return {};
    const int fd = ::timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
    if (fd < 0) return platform::os_error("could not create a timer", errno);
    descriptor_.assign(fd);
    set();
    return {};
}

// Most moments are moved on before they come. Where many nodes share the process, the earlier
// moment stays, and the kernel is told nothing: the process is awake all the time, and a ring for
// nothing costs it little. A process with one node would be woken for it.
void boot_alarms::set() {
    if (rings_ || moments_.empty() || !descriptor_.is_open()) return;
    const boot_time first = moments_.begin()->first;
    const bool stays =
        set_for_ && *set_for_ <= first && (*set_for_ == first || moments_.size() > 1);
    if (!stays) {
        // An absolute time of 0 would disarm it.
        const auto since_boot = std::max<std::int64_t>(first.time_since_epoch().count(), 1);
        itimerspec at{};
        at.it_value.tv_sec = since_boot / 1'000'000'000;
        at.it_value.tv_nsec = since_boot % 1'000'000'000;
        ::timerfd_settime(descriptor_.native_handle(), TFD_TIMER_ABSTIME, &at, nullptr);
        set_for_ = first;
    }
    if (!waits_) wait();
}

void boot_alarms::wait() {
    waits_ = true;
    descriptor_.async_read_some(
        asio::buffer(&expirations_, sizeof expirations_),
        [held = weak_from_this()](const boost::system::error_code& failure, std::size_t) {
            const auto self = held.lock();
            if (!self) return;
            self->waits_ = false;
            // After leave() another timer may have been armed before this was called.
            if (!failure || failure == asio::error::operation_aborted) self->ring();
        });
}

void boot_alarms::ring() {
    const boot_time now = platform::boot_now();
    set_for_.reset();
    rings_ = true;
    // One that is armed again for a moment that has passed does not keep the loop from other work.
    for (auto left = moments_.size();
         left > 0 && !moments_.empty() && moments_.begin()->first <= now; --left)
        moments_.begin()->second->ring();
    rings_ = false;
    set();
}

void boot_alarms::leave(moments::iterator place) {
    moments_.erase(place);
    if (!moments_.empty() || !waits_) return;
    boost::system::error_code ignored;
    descriptor_.cancel(ignored);  // the loop may end
}

void boot_timer::arm(boot_time when) {
    auto& all = alarms_->moments_;
    if (place_) {
        auto moved = all.extract(*place_);
        moved.key() = when;
        place_ = all.insert(std::move(moved));
    } else {
        place_ = all.emplace(when, this);
    }
    alarms_->set();
}

void boot_timer::cancel() {
    if (place_) alarms_->leave(*std::exchange(place_, std::nullopt));
}

void boot_timer::ring() {
    alarms_->moments_.erase(*std::exchange(place_, std::nullopt));
    due_();
}

}  // namespace repld
