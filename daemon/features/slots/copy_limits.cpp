#include "features/slots/copy_limits.hpp"

#include <algorithm>
#include <utility>

#include "features/slots/copy_plan.hpp"

namespace repld {

std::map<std::string, copy_limit> copy_limits::check(const situation& s) {
    // Without new WAL no dead rows arise. There may be no primary, and then the copies are needed.
    constexpr duration quiet_after = std::chrono::seconds(20);
    if (!s.feeds_back || s.now - replayed_at_ > quiet_after) replaying_since_ = s.now;
    if (std::exchange(replay_, s.replay) != s.replay) replayed_at_ = s.now;

    std::map<std::string, boot_time> first_seen;
    std::map<std::string, copy_limit> exceeded;
    for (const postgres::slot_facts& slot : s.slots) {
        const bool is_waiting_seed = slot.active && is_helper_slot(slot.name);
        const auto known = first_seen_.find(slot.name);
        boot_time since = known == first_seen_.end() || is_waiting_seed ? s.now : known->second;
        first_seen[slot.name] = since;
        if (slot.active && !is_waiting_seed && !s.overtaken.contains(slot.name)) continue;
        if (const auto current = s.current_at.find(slot.name); current != s.current_at.end())
            since = std::max(since, current->second);
        const std::uint64_t retained = bytes_between(slot.restart, s.replay);
        if (retained > s.retention_bytes)
            exceeded[slot.name] = copy_limit::retention;
        else if (retained > s.free_bytes)
            exceeded[slot.name] = copy_limit::disk;
        else if (!slot.physical && s.now - std::max(since, replaying_since_) > stall_limit)
            exceeded[slot.name] = copy_limit::vacuum;
    }
    first_seen_ = std::move(first_seen);
    return exceeded;
}

}  // namespace repld
