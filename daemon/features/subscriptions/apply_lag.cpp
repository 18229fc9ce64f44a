#include "features/subscriptions/apply_lag.hpp"

#include <algorithm>

namespace repld {

namespace {

constexpr duration noticeable_apply_lag = std::chrono::seconds(1);
// Outlasts a burst, and the wait for a lost standby.
constexpr duration apply_lag_patience = std::chrono::seconds(20);

}  // namespace

void apply_lag::see(boot_time now, const apply_sample& sample) {
    const bool is_idle = sample.doing == apply_sample::activity::idle;
    offset_ = is_idle ? sample.transit : std::min(offset_.value_or(sample.transit), sample.transit);
    lag_ = is_idle ? duration::zero() : sample.age - *offset_;
    if (lag_ < noticeable_apply_lag) {
        behind_since_.reset();
        peak_ = {};
        samples_ = waits_ = 0;
        grows_ = false;
        return;
    }
    if (!behind_since_) behind_since_ = now;
    peak_ = std::max(peak_, lag_);
    ++samples_;
    if (sample.doing == apply_sample::activity::awaits_standby) ++waits_;
    grows_ = now - *behind_since_ >= apply_lag_patience && waits_ > 0 && lag_ > peak_ / 2;
}

}  // namespace repld
