// Which standbys the consumers of failover slots wait for: repld's part of
// synchronized_standby_slots (PostgreSQL 17 and later). Pure.
#pragma once

#include <optional>

#include "core/settings.hpp"
#include "features/slots/copy_plan.hpp"

namespace repld {

class standby_gate {
public:
    // How long a standby that makes no progress stays in the list.
    [[nodiscard]] static duration patience(const cluster_settings& settings);
    // `candidates`: the slots of the standbys that should stream from this primary. Returns those
    // to wait for.
    slot_names update(const slot_names& candidates, const server_slots& primary,
                      const cluster_settings& settings, boot_time now);
    // For how long from the last update() that slot is certain to stay in the list.
    [[nodiscard]] duration stays_for(const std::string& slot) const;

private:
    struct progress {
        lsn flushed{};
        boot_time until{};
        duration stays_for{};
    };
    std::map<std::string, progress> standbys_;
};

// The names in a value of synchronized_standby_slots.
[[nodiscard]] slot_names listed_slots(std::string_view setting);
// `setting` with repld's slots replaced by `own`; nothing if it has exactly those already.
[[nodiscard]] std::optional<std::string> with_own_slots(std::string_view setting,
                                                        const slot_names& own);

}  // namespace repld
