#include "features/slots/hold_plan.hpp"

#include <algorithm>

namespace repld {

namespace {

// For a node that joins, and for the helper slot with which a standby makes its copies.
constexpr std::ptrdiff_t spare_slots = 2;

// A copy has neither two_phase nor failover. Beyond the fork, the slot itself is the evidence.
bool can_be_copied(const slot_info& slot, const api::slot_risk& risk) {
    return !slot.two_phase && !slot.failover && !slot.temporary && !risk.failover && !risk.lost &&
           slot.confirmed.valid() && slot.confirmed <= risk.fork;
}

}  // namespace

void add_risk(slot_record& record, const slot_outcome& outcome, lsn fork, bool holds) {
    const bool lost = outcome.is == slot_outcome::kind::lost;
    if ((lost ? !holds : !outcome.may_skip) || is_held_copy(record, outcome.slot)) return;
    api::slot_risk& risk =
        record.at_risk.try_emplace(outcome.slot, api::slot_risk{fork}).first->second;
    risk.starts = std::max(risk.starts, outcome.starts);
    if (!holds) return;
    risk.lost = lost || (risk.lost && risk.in_place);
    risk.failover = risk.failover || outcome.failover;
    risk.no_copy = risk.no_copy || !risk.held;
    risk.held = risk.in_place = true;
}

bool is_held_copy(const slot_record& record, const std::string& name) {
    return std::ranges::any_of(record.at_risk, [&](const auto& each) {
        return each.second.held && !each.second.no_copy && held_name(each.first) == name;
    });
}

slot_names still_held(const slot_record& record) {
    slot_names names;
    for (const auto& [name, risk] : record.at_risk)
        if (risk.held && (risk.in_place || !record.logical.contains(name))) names.insert(name);
    return names;
}

hold_plan plan_holds(const slot_record& record, const server_slots& local) {
    hold_plan plan;
    auto room = static_cast<std::ptrdiff_t>(local.max_slots) - std::ssize(local.slots);
    for (const auto& [name, risk] : record.at_risk) {
        if (!risk.held || !risk.in_place) continue;
        const slot_info* const slot = find_slot(local.slots, name);
        if (slot == nullptr && room > 0) {
            plan.reserve.insert(name);
            --room;
        }
        // PostgreSQL itself refuses the consumer of an invalid slot.
        if (slot != nullptr && !slot->is_logical())
            plan.settled.insert(name);
        else if (slot != nullptr && !slot->invalid)
            plan.occupy.insert(name);
    }
    slot_names copies;  // long names share their held name
    for (const std::string& name : plan.occupy) {
        const api::slot_risk& risk = record.at_risk.at(name);
        const std::string held = held_name(name);
        if (room <= spare_slots || !can_be_copied(*find_slot(local.slots, name), risk) ||
            find_slot(local.slots, held) != nullptr || record.at_risk.contains(held) ||
            (risk.no_copy && is_held_copy(record, held)) || !copies.insert(held).second)
            continue;
        plan.swap.insert(name);
        --room;
    }
    return plan;
}

}  // namespace repld
