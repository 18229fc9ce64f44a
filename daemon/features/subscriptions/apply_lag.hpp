// Whether the apply worker of a subscription is falling behind because its commits wait for
// standbys. Pure.
#pragma once

#include <optional>

#include "core/time.hpp"

namespace repld {

struct apply_sample {
    enum class activity { idle, awaits_standby, other };
    activity doing = activity::other;
    // Both are measured from the publisher's clock when it sent the worker's current message.
    duration transit{};  // until the worker read it
    duration age{};      // until now
};

class apply_lag {
public:
    void see(boot_time now, const apply_sample& sample);

    // It has been behind for a while, and is not catching up.
    [[nodiscard]] bool grows() const { return grows_; }
    // A lower bound.
    [[nodiscard]] duration lag() const { return lag_; }
    // The share of the samples since it fell behind in which it waited for standbys.
    [[nodiscard]] unsigned waiting_percent() const {
        return samples_ == 0 ? 0 : 100 * waits_ / samples_;
    }

private:
    std::optional<duration> offset_;  // the transit time without a backlog
    std::optional<boot_time> behind_since_;
    duration lag_{}, peak_{};
    unsigned samples_ = 0, waits_ = 0;
    bool grows_ = false;
};

}  // namespace repld
