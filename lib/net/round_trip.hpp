// Measures a link's round trip with its pings, as RTCP does: each carries its sender's clock, and
// the other end's last reading plus the time since that arrived.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "core/time.hpp"
#include "net/envelope.hpp"

namespace repld::net {

class round_trip_meter {
public:
    // `now`: any steady clock.
    [[nodiscard]] json ping(duration now) const {
        json body = json::array({ticks(now)});
        if (offset_) body.push_back(static_cast<std::uint32_t>(ticks(now) + *offset_));
        return body;
    }

    // The lower of the last two samples, so that one lost packet does not count.
    std::optional<duration> hear(const json& body, duration now) {
        if (!body.is_array() || body.empty() || !body[0].is_number_unsigned()) return std::nullopt;
        offset_ = body[0].get<std::uint32_t>() - ticks(now);
        if (body.size() < 2 || !body[1].is_number_unsigned()) return std::nullopt;
        const auto elapsed = static_cast<std::int32_t>(ticks(now) - body[1].get<std::uint32_t>());
        const duration sample = std::chrono::milliseconds(std::max(elapsed, 0));
        return std::min(sample, std::exchange(last_, sample));
    }

private:
    // Milliseconds, which wrap around.
    static std::uint32_t ticks(duration now) {
        return static_cast<std::uint32_t>(now / std::chrono::milliseconds(1));
    }

    std::optional<std::uint32_t> offset_;  // of the other end's clock, less the way here
    duration last_ = duration::max();
};

}  // namespace repld::net
