// CLOCK_BOOTTIME, which deadlines use, and the wall clock, which only shows that a clock has jumped
// (R12).
#pragma once

#include "core/time.hpp"

namespace repld::guard {

struct clock_reading {
    boot_time boot{};  // CLOCK_BOOTTIME
    duration wall{};   // CLOCK_REALTIME since 1970; only its advance is looked at
};

// Reads both clocks at one moment. If the guard was held up between the two, it reads them again.
[[nodiscard]] clock_reading read_clocks() noexcept;
[[nodiscard]] boot_time boot_now() noexcept;

}  // namespace repld::guard
