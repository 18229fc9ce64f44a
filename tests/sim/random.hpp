// Random numbers of one run: many independent streams out of one seed, each with a purpose of its
// own, so that a fault taken away by shrinking disturbs the chances of the rest little.
#pragma once

#include <cstdint>

#include "core/time.hpp"

namespace repld::sim {

// splitmix64 (Steele, Lea, Flood 2014).
[[nodiscard]] constexpr std::uint64_t mixed(std::uint64_t z) {
    z += 0x9E3779B97F4A7C15ULL;
    z = (z ^ (z >> 30U)) * 0xBF58476D1CE4E5B9ULL;
    z = (z ^ (z >> 27U)) * 0x94D049BB133111EBULL;
    return z ^ (z >> 31U);
}

enum class purpose : std::uint64_t {
    host = 1,
    link,
    wal_stream,
    client,
    node_seed,
    faults,
    people,
    pace
};

[[nodiscard]] constexpr std::uint64_t seed_of(std::uint64_t seed, purpose p, std::uint64_t a = 0,
                                              std::uint64_t b = 0) {
    return mixed(mixed(mixed(mixed(seed) + static_cast<std::uint64_t>(p)) + a) + b);
}

class random_stream {
public:
    explicit random_stream(std::uint64_t seed = 0) : state_(seed) {}

    std::uint64_t next() {
        const std::uint64_t value = mixed(state_);
        state_ += 0x9E3779B97F4A7C15ULL;
        return value;
    }
    // 0 .. n-1; 0 when n is 0.
    std::uint64_t below(std::uint64_t n) { return n == 0 ? 0 : next() % n; }
    duration between(duration least, duration most) {
        if (most <= least) return least;
        return least + duration(static_cast<duration::rep>(
                           below(static_cast<std::uint64_t>((most - least).count()) + 1)));
    }
    bool per_thousand(unsigned n) { return n != 0 && below(1000) < n; }

private:
    std::uint64_t state_;
};

}  // namespace repld::sim
