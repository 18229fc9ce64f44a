// The nodes that are out of service because an operator wants it: an announced shutdown, a rolling
// restart, a switchover. Each excuse ends when the node is back in service, or after a time limit.
// Pure.
#pragma once

#include <map>
#include <optional>

#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "node/node_status.hpp"

namespace repld {

class planned_work {
public:
    static constexpr duration restart_limit = std::chrono::minutes(5);  // also of a host
    static constexpr duration switchover_limit = std::chrono::minutes(1);

    // Call it for each member whenever a status or the cluster state may have changed. `leader`:
    // the last status of the node that the cluster state names.
    void update(const cluster_state& state, const node_status& leader, const node_status& node,
                boot_time now);
    // Nothing: none is known, or it is overdue.
    [[nodiscard]] std::optional<planned_cause> cause(node_id id, boot_time now) const;
    // It needed a repair, and has not been in service since. No planned work excuses that.
    [[nodiscard]] bool awaits_repair(node_id id) const { return awaiting_repair_.contains(id); }

private:
    struct absence {
        planned_cause cause = planned_cause::shutdown;
        boot_time until{};
    };
    std::map<node_id, absence> absences_;
    node_set awaiting_repair_;
};

// It does what the cluster state expects of it.
[[nodiscard]] bool is_in_service(const cluster_state& state, const node_status& node);

}  // namespace repld
