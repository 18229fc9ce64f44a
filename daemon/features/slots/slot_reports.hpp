// The readiness of the slots, as warnings, switchover checks and promotion concerns. Pure.
#pragma once

#include "api/checks.hpp"
#include "api/slots.hpp"

namespace repld {

inline constexpr const char* invalid_slot_hint =
    "Drop the slot, create it again and resynchronize its consumer. Check max_slot_wal_keep_size.";

// Adds the explanation and the remedy to a state. `failure`: the standby's error message.
[[nodiscard]] api::slot_copy describe_copy(std::string node, api::copy_state state,
                                           const std::string& failure);
// For the copy of a held slot, which no consumer can advance.
void describe_held_copy(api::slot_copy& copy, const std::string& original);

// It resolves without an operator, provided that the consumer reads.
[[nodiscard]] bool is_transient(api::copy_state state);

// Slots that are not ready on one standby for the same reason.
struct unready_slots {
    api::slot_copy copy;
    std::vector<std::string> names{};
    bool any_logical = false;
    bool all_active = true;

    [[nodiscard]] std::string text() const;
};
// Invalid slots are left out.
[[nodiscard]] std::vector<unready_slots> unready_on(const std::vector<api::slot_status>& slots,
                                                    const std::string& node);

// Whether waiting, and restarting the standby, could make a switchover safe.
[[nodiscard]] bool is_worth_waiting(const std::vector<unready_slots>& unready);

// `preview`: the switchover itself would still wait.
[[nodiscard]] std::vector<api::finding> switchover_findings(
    const std::vector<api::slot_status>& slots, const std::string& target, bool preview);

}  // namespace repld
