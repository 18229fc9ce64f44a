// Makes repld's slots give way before they fill a disk or hold back VACUUM (R50). It needs no
// report from the primary, since a copy does most harm when the reports have stopped.
#pragma once

#include "features/slots/copy_limits.hpp"
#include "features/slots/slot_follower.hpp"

namespace repld {

class slot_limits {
public:
    slot_limits(const node_services& services, const slot_store& store, standby_copies& copies)
        : node_(services), store_(store), copies_(copies) {}

    // About once a second on a member. Runs no SQL while there is nothing to do.
    task<void> enforce();

private:
    task<void> release_feedback();
    task<void> drop_harmful_copies();
    task<void> keep_copies_valid();

    node_services node_;
    const slot_store& store_;
    standby_copies& copies_;
    copy_limits limits_;
    std::map<std::string, boot_time> unused_since_;
    boot_time next_touch_{};
};

}  // namespace repld
