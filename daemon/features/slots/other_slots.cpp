#include "features/slots/other_slots.hpp"

#include <algorithm>

#include "postgres/server/server.hpp"

namespace repld {
namespace {

constexpr std::string_view left_mark = "left ";
constexpr std::string_view used_mark = "used ";

bool is_other(const postgres::slot_facts& slot) {
    return slot.physical && !slot.name.starts_with("repld_");
}

}  // namespace

slot_memory remember_slots(slot_memory known, const postgres::observation& seen) {
    // A primary always has slots of repld. An empty list therefore is no valid answer.
    if (!seen.in_recovery && !seen.slots.empty()) known = {};
    for (const auto& slot : seen.slots) {
        if (!is_other(slot)) continue;
        if (!seen.in_recovery) {
            known.left.insert(slot.name);
        } else if (slot.active) {
            known.left.erase(slot.name);
            known.used.insert(slot.name);
        }
    }
    return known;
}

std::string encode(const slot_memory& known) {
    std::string text;
    for (const std::string& name : known.left) text.append(left_mark).append(name) += '\n';
    for (const std::string& name : known.used) text.append(used_mark).append(name) += '\n';
    return text;
}

slot_memory decode_slot_memory(std::string_view text) {
    slot_memory known;
    while (!text.empty()) {
        const std::string_view line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(text.size(), line.size() + 1));
        if (line.starts_with(left_mark)) known.left.emplace(line.substr(left_mark.size()));
        if (line.starts_with(used_mark)) known.used.emplace(line.substr(used_mark.size()));
    }
    return known;
}

std::vector<postgres::slot_facts> idle_other_slots(const postgres::observation& seen,
                                                   const std::set<std::string>& used) {
    std::vector<postgres::slot_facts> idle;
    if (!seen.in_recovery) return idle;
    for (const auto& slot : seen.slots)
        if (is_other(slot) && !slot.active && slot.restart.valid() && slot.wal_status != "lost" &&
            !used.contains(slot.name))
            idle.push_back(slot);
    return idle;
}

bool must_give_way(const slot_room& room) {
    constexpr std::uint64_t nearly_full = 10;  // less than one part of so many is free
    return room.kept > room.retention && room.free < room.capacity / nearly_full;
}

}  // namespace repld
