// Finds a clock that has jumped, and caps the deadlines that were given before (R12). Pure.
#pragma once

#include <algorithm>

#include "clocks.hpp"

namespace repld::guard {

// Compares how far the two clocks have advanced. When a paused machine goes on, CLOCK_BOOTTIME
// stands where it stood, and then somebody sets the wall clock.
class jump_watch {
public:
    // More than any clock is slewed between two looks, less than a pause that matters.
    static constexpr duration tolerance = std::chrono::milliseconds(20);

    // How far the wall clock has got ahead of (or behind) CLOCK_BOOTTIME since the last look, when
    // that is more than the tolerance; 0 otherwise.
    [[nodiscard]] duration look(const clock_reading& now) noexcept;

private:
    bool known_ = false;
    duration offset_{};
};

// A machine that was paused believes in a lease that others have seen end. After a jump a deadline
// is therefore worth one grace at most, until the daemon sends a newer one.
class jump_cap {
public:
    // As jump_watch::look; a jump begins a new cap.
    [[nodiscard]] duration look(const clock_reading& reading, boot_time now,
                                duration grace) noexcept {
        const duration jump = watch_.look(reading);
        if (jump == duration::zero()) return jump;
        jumped_at_ = now;
        capped_to_ = now + grace;
        return jump;
    }
    // The deadline as it counts now: capped if it was given before the last jump.
    [[nodiscard]] boot_time apply(boot_time deadline, boot_time given_at) const noexcept {
        return given_at <= jumped_at_ ? std::min(deadline, capped_to_) : deadline;
    }
    [[nodiscard]] boot_time jumped_at() const noexcept { return jumped_at_; }
    [[nodiscard]] boot_time capped_to() const noexcept { return capped_to_; }
    // Continues with the cap of the previous guard.
    void resume(boot_time jumped_at, boot_time capped_to) noexcept {
        jumped_at_ = jumped_at;
        capped_to_ = capped_to;
    }

private:
    jump_watch watch_;
    boot_time jumped_at_{};
    boot_time capped_to_{};
};

}  // namespace repld::guard
