// Wakes coroutines that wait for a condition. Event loop only.
#pragma once

#include <functional>
#include <memory>
#include <set>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "platform/boottime.hpp"

namespace repld {

class change_signal {
public:
    void notify();
    // Called by notify().
    std::function<void()> listener = [] {};
    // Returns at the next notify(), at `deadline`, and within a second: some values that people see
    // change without a notify().
    task<void> next(boot_time deadline);
    // Waits until `done` is true, which is checked after each notify(). False: the deadline came
    // first.
    template <class Condition>
    task<bool> until(const Condition& done, boot_time deadline) {
        while (!done()) {
            if (platform::boot_now() >= deadline) co_return false;
            co_await next(deadline);
        }
        co_return true;
    }

private:
    // Shared, because coroutines that still wait are destroyed with the loop, after this object.
    std::shared_ptr<std::set<asio::steady_timer*>> waiting_ =
        std::make_shared<std::set<asio::steady_timer*>>();
};

}  // namespace repld
