#include "core/ranking.hpp"

#include <algorithm>
#include <map>
#include <tuple>

#include "core/readiness.hpp"
#include "core/server.hpp"

namespace repld {

contender contender_of(node_id id, const readiness& ready) {
    return {.id = id,
            .replay_time = replay_time_of(ready.replay_ms),
            .slot_readiness = ready.slot_readiness,
            .fit = ready.fit};
}

bool is_much_sooner(const cluster_settings& settings, duration replay_time, duration other) {
    return replay_time + settings.lease_duration < other;
}

std::vector<contender> ranked(const cluster_state& state, std::vector<contender> all) {
    std::erase_if(all, [&](const contender& c) { return state.find(c.id) == nullptr; });
    // Each is compared with the fastest of equal WAL: "much sooner" in pairs would be no order.
    std::map<wal_position, duration> fastest;
    for (const contender& c : all) {
        duration& least = fastest.try_emplace(c.position, c.replay_time).first->second;
        least = std::min(least, c.replay_time);
    }
    const member* old = state.find(state.leader);
    const node_id target = state.switchover ? state.switchover->to : 0;
    const auto rank = [&](const contender& c) {
        const member& m = *state.find(c.id);
        const bool slow = is_much_sooner(state.settings, fastest.at(c.position), c.replay_time);
        return std::make_tuple(c.id != target, slow, c.fit == fitness::unfit, c.refuses,
                               -m.effective_priority(), -std::int64_t{c.slot_readiness},
                               old != nullptr && m.location != old->location, c.fit != fitness::fit,
                               c.id);
    };
    std::sort(all.begin(), all.end(), [&](const contender& a, const contender& b) {
        return a.position != b.position ? a.position > b.position : rank(a) < rank(b);
    });
    return all;
}

bool outweighs_lead(const cluster_settings& settings, const contender& behind,
                    const contender& ahead) {
    // Only decides whether to try. The fetch ends when it stalls, or stops being worth the wait.
    constexpr std::uint64_t bytes_per_ms = 16384;
    const std::uint64_t missing =
        ahead.position.end.value - std::min(ahead.position.end, behind.position.end).value;
    if (is_much_sooner(settings, behind.replay_time + replay_time_of(missing / bytes_per_ms),
                       ahead.replay_time))
        return true;
    return ahead.fit == fitness::unfit && behind.fit != fitness::unfit &&
           !is_much_sooner(settings, ahead.replay_time, behind.replay_time);
}

node_id better_after_fetch(const cluster_state& state, const std::vector<contender>& all,
                           node_id id) {
    const auto own = std::ranges::find(all, id, &contender::id);
    if (own == all.end() || (state.switchover && state.switchover->to == id)) return 0;
    for (const contender& other : all)
        if (outweighs_lead(state.settings, other, *own)) return other.id;
    return 0;
}

}  // namespace repld
