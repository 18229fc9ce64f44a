// How the consumer of each slot is kept out until an operator has acknowledged its risk (R48).
// Pure.
#pragma once

#include "features/slots/slot_outcome.hpp"

namespace repld {

// Records what an outcome means for a logical consumer. `holds`: the setting slot_hold.
void add_risk(slot_record& record, const slot_outcome& outcome, lsn fork, bool holds);

// Whether the slot keeps the position of a consumer that is locked out. Nobody reads it.
[[nodiscard]] bool is_held_copy(const slot_record& record, const std::string& name);
// The consumers that were locked out on the previous primary, without those that have a new slot.
[[nodiscard]] slot_names still_held(const slot_record& record);

// The next steps for the slots that are held in place.
struct hold_plan {
    slot_names occupy{};
    slot_names swap{};     // of those: copy it to the held name, and put a placeholder in its place
    slot_names reserve{};  // the name is free: create a placeholder
    slot_names settled{};  // a placeholder has the name
};
[[nodiscard]] hold_plan plan_holds(const slot_record& record, const server_slots& local);

}  // namespace repld
