#include "clocks.hpp"

#include <ctime>

#include <cstdlib>

namespace repld::guard {
namespace {

duration read(clockid_t clock) noexcept {
    timespec t{};
    // Fails only for a clock that this kernel does not have; no deadline can be judged without it.
    if (::clock_gettime(clock, &t) != 0) std::abort();
    return std::chrono::seconds(t.tv_sec) + std::chrono::nanoseconds(t.tv_nsec);
}

}  // namespace

boot_time boot_now() noexcept {
    return boot_time(read(CLOCK_BOOTTIME));
}

clock_reading read_clocks() noexcept {
    constexpr duration at_once = std::chrono::milliseconds(1);
    clock_reading reading;
    for (int attempt = 0; attempt < 10; ++attempt) {
        const boot_time before = boot_now();
        reading = {before, read(CLOCK_REALTIME)};
        if (boot_now() - before < at_once) break;
    }
    return reading;
}

}  // namespace repld::guard
