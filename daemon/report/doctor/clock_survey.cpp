#include "report/doctor/clock_survey.hpp"

#include <algorithm>

#include "async/delay.hpp"
#include "node/gather.hpp"
#include "platform/boottime.hpp"

namespace repld {
namespace {

constexpr duration clock_limit = std::chrono::seconds(2);
constexpr duration clock_span_max = std::chrono::milliseconds(1500);
constexpr duration clock_retries_limit = std::chrono::milliseconds(50);
constexpr int clock_samples_max = 3;

duration round_trip_of(const clock_sample& sample) {
    return sample.received - sample.sent;
}

// The one with the shortest round trip, of a few.
task<std::optional<clock_sample>> sample_clock(peer_service& peers, node_id id) {
    const api::clock_request request;
    const boot_time enough = platform::boot_now() + clock_retries_limit;
    std::optional<clock_sample> best;
    for (int i = 0; i < clock_samples_max && (!best || platform::boot_now() < enough); ++i) {
        const boot_time sent = platform::boot_now();
        const auto reply = co_await peers.call(id, request, clock_limit);
        if (!reply) break;
        const clock_sample sample{sent, platform::boot_now(), reply->boottime};
        if (!best || round_trip_of(sample) < round_trip_of(*best)) best = sample;
    }
    co_return best;
}

// Samples until the margin of error is half of `drift`, or the span has reached its limit.
task<std::optional<clock_rate>> measure_rate(peer_service& peers, node_id id, clock_sample first,
                                             double drift) {
    for (;;) {
        const auto last = co_await sample_clock(peers, id);
        if (!last) co_return std::nullopt;
        const auto blur = round_trip_of(first) + round_trip_of(*last);
        const auto needed =
            std::min(clock_span_max,
                     std::chrono::duration_cast<duration>(blur / std::clamp(drift, 1e-4, 0.05)));
        if (last->sent - first.received >= needed) co_return rate_between(first, *last);
        // A little longer, since the next round trip may be slower.
        const boot_time next = first.received + std::min(clock_span_max, needed * 5 / 4);
        co_await async::delay(next - platform::boot_now());
    }
}

}  // namespace

task<void> clock_survey::begin(std::vector<node_id> nodes) {
    std::vector<task<std::optional<clock_sample>>> calls;
    calls.reserve(nodes.size());
    for (const node_id id : nodes) calls.push_back(sample_clock(peers_, id));
    const auto samples = co_await all_of(std::move(calls));
    for (std::size_t i = 0; i < nodes.size(); ++i)
        if (const auto& sample = samples[i]) first_[nodes[i]] = *sample;
}

task<std::map<node_id, clock_rate>> clock_survey::finish() {
    std::vector<task<std::optional<clock_rate>>> calls;
    calls.reserve(first_.size());
    for (const auto& [id, sample] : first_)
        calls.push_back(measure_rate(peers_, id, sample, drift_));
    const auto measured = co_await all_of(std::move(calls));
    std::map<node_id, clock_rate> rates;
    std::size_t next = 0;
    for (const auto& each : first_)
        if (const auto& rate = measured[next++]) rates[each.first] = *rate;
    co_return rates;
}

}  // namespace repld
