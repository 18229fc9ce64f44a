#include "features/slots/standby_gate.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <sstream>

namespace repld {

namespace {

// The list is updated about once a second.
constexpr duration gate_update_delay = std::chrono::milliseconds(1250);
// R48: a standby must know that it is still listed when it wins the election after a lost host.
// Besides the lease, that takes the age of the last report and the election itself.
constexpr duration failover_allowance = std::chrono::seconds(4);

}  // namespace

duration standby_gate::patience(const cluster_settings& settings) {
    return std::max(settings.degrade_delay - gate_update_delay,
                    settings.lease_duration + failover_allowance);
}

slot_names standby_gate::update(const slot_names& candidates, const server_slots& primary,
                                const cluster_settings& settings, boot_time now) {
    const slot_names listed = listed_slots(primary.synchronized);
    const boot_time until = now + patience(settings);
    std::erase_if(standbys_, [&](const auto& each) { return !candidates.contains(each.first); });
    slot_names wanted;
    for (const std::string& name : candidates) {
        const slot_info* slot = find_slot(primary.slots, name);
        if (slot == nullptr) {
            standbys_.erase(name);
            continue;
        }
        progress& known = standbys_.try_emplace(name, progress{slot->restart, until}).first->second;
        // The slot of a host that has lost power stays active until wal_sender_timeout.
        const bool advances =
            slot->active && (slot->restart > known.flushed || slot->restart >= primary.wal_end);
        // The standby relies on a time that it has been told, even if the settings change.
        if (advances) known.until = std::max(known.until, until);
        known.flushed = slot->restart;
        const bool stays = listed.contains(name) && now < known.until;
        const bool joins =
            advances && bytes_between(slot->restart, primary.wal_end) <= settings.max_lag_bytes;
        if (stays || joins || settings.strict) wanted.insert(name);
        known.stays_for = stays ? known.until - now : duration::zero();
    }
    return wanted;
}

duration standby_gate::stays_for(const std::string& slot) const {
    const auto known = standbys_.find(slot);
    return known == standbys_.end() ? duration::zero() : known->second.stays_for;
}

// Slot names are lower case and have no blanks, so quotes around one mean nothing.
slot_names listed_slots(std::string_view setting) {
    std::string text(setting);
    std::ranges::replace_if(
        text, [](char c) { return c == ',' || c == '"'; }, ' ');
    std::istringstream words(text);
    slot_names names;
    for (std::string name; words >> name;) names.insert(name);
    return names;
}

std::optional<std::string> with_own_slots(std::string_view setting, const slot_names& own) {
    const slot_names before = listed_slots(setting);
    slot_names after = own;
    for (const std::string& name : before)
        if (!is_repld_slot(name)) after.insert(name);
    if (after == before) return std::nullopt;
    return fmt::to_string(fmt::join(after, ","));
}

}  // namespace repld
