// The events node_unreachable and node_reachable. Only the primary reports them, so each occurs
// once per cluster. Pure.
#pragma once

#include <map>
#include <vector>

#include "core/action.hpp"
#include "schema/rows.hpp"

namespace repld {

class reachability_tracker {
public:
    static constexpr const char* unreachable_event = "node_unreachable";
    static constexpr const char* reachable_event = "node_reachable";

    // How long a change must last. Restarts of a daemon and brief network faults are shorter.
    static constexpr duration loss_delay = std::chrono::seconds(7);
    static constexpr duration return_delay = std::chrono::seconds(3);
    // The same for a host that has announced its shutdown, and is probably rebooting.
    static constexpr duration reboot_delay = std::chrono::minutes(5);

    // Continues from the events of earlier primaries and daemons, in any order.
    explicit reachability_tracker(std::vector<schema::event_row> earlier = {});

    // The events that are due. `rebooting`: the members that have announced their shutdown.
    [[nodiscard]] std::vector<note> update(const std::vector<schema::node_row>& nodes,
                                           const node_set& rebooting, boot_time now);

private:
    node_set reported_lost_;
    std::map<node_id, boot_time> differs_since_;  // from what was last reported
};

}  // namespace repld
