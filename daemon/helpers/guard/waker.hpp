// Wakes the guard: by its timer, by signals, and by descriptors of others.
#pragma once

#include <array>
#include <cstddef>

#include "clocks.hpp"
#include "core/time.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {

class waker {
public:
    using descriptors = std::array<int, 8>;  // -1: none

    // Blocks the signals that are read here. Call it before any thread starts, which inherits that.
    // False: errno says why.
    [[nodiscard]] bool open() noexcept;

    // Until that time of CLOCK_BOOTTIME, a signal, or something to read from one of `others`; a
    // second at most.
    void wait(boot_time until, const descriptors& others) noexcept;

    // These two are for the start, before the loop runs. They wait for the timer alone.
    void pause(duration time) noexcept;
    // False: the condition was still false at `end`.
    template <class Condition>
    bool poll_until(boot_time end, Condition condition) noexcept {
        while (!condition()) {
            if (boot_now() >= end) return false;
            pause(std::chrono::milliseconds(1));
        }
        return true;
    }

    // SIGTERM or SIGINT has come since the last call.
    [[nodiscard]] bool told_to_end() noexcept;

private:
    platform::unique_fd signals_, timer_;
};

}  // namespace repld::guard
