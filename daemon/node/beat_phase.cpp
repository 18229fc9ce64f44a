#include "node/beat_phase.hpp"

#include <algorithm>

namespace repld {

namespace {

constexpr duration beat_early_at_most = std::chrono::milliseconds(250);
constexpr duration beat_jitter = std::chrono::milliseconds(20);

}  // namespace

beat_phase::window beat_phase::plan(boot_time now, duration interval, bool never_late) const {
    const boot_time due = now + interval;
    const duration early = std::min(interval / 4, beat_early_at_most);
    // Work with the heartbeats' interval would keep its distance from them for ever. So it shifts
    // in each round, until a beat falls into its window.
    if (!never_late) return {due - early, due + interval / 8};
    const duration since_beat = now - last_beat_;
    const bool is_out_of_phase = since_beat > early / 2 && since_beat < interval;
    return {due - early,
            is_out_of_phase ? due - early / 2 : due + std::min(interval / 50, beat_jitter)};
}

}  // namespace repld
