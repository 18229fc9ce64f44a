#include "node/planned_work.hpp"

#include "core/upstream.hpp"
#include "node/commit_waits.hpp"

namespace repld {

bool is_in_service(const cluster_state& state, const node_status& node) {
    if (node.shutting_down || !node.is_running()) return false;
    if (node.is_witness()) return node.leader == state.leader;
    if (node.id == state.leader) return node.writable;
    const bool follows = node.upstream == state.leader ||
                         (node.upstream != 0 && node.upstream == wished_upstream(state, node.id));
    return follows && node.leader == state.leader && (node.streaming || node.awaits_delay());
}

void planned_work::update(const cluster_state& state, const node_status& leader,
                          const node_status& node, boot_time now) {
    // A server that is down shows no such need.
    if (node.needs_repair)
        awaiting_repair_.insert(node.id);
    else if (node.streaming || node.writable)
        awaiting_repair_.erase(node.id);
    const auto known = absences_.find(node.id);
    const bool is_known = known != absences_.end();
    // A status may show the stop of the primary before the cluster state does.
    const bool is_suspended = is_known && known->second.until == boot_time{};
    std::optional<planned_cause> present;
    if (node.shutting_down)
        present = planned_cause::shutdown;
    else if (leader.rolling_restart == node.id)
        present = planned_cause::restart;
    // A switchover does not excuse a node that was out of service before.
    else if (state.switchover &&
             (is_known ? is_suspended || cause(node.id, now) == planned_cause::switchover
                       : node.id == state.leader || is_in_service(state, node)))
        present = planned_cause::switchover;
    if (!present) {
        const bool is_back = is_in_service(state, node) && !is_due_as_synchronous(state, node.id);
        if (is_known && (is_suspended || is_back)) absences_.erase(known);
        return;
    }
    const bool switches = present == planned_cause::switchover;
    // Clients still write during the checkpoint, however long it takes.
    const bool prepares = switches && state.switchover->at == switchover_plan::phase::preparing;
    if (prepares && !is_in_service(state, node))
        absences_[node.id] = {*present, {}};  // nothing has been stopped on purpose yet
    else if (!is_known || is_suspended || known->second.cause != present || prepares)
        absences_[node.id] = {*present, now + (switches ? switchover_limit : restart_limit)};
}

std::optional<planned_cause> planned_work::cause(node_id id, boot_time now) const {
    const auto known = absences_.find(id);
    if (known == absences_.end() || awaits_repair(id) || now >= known->second.until)
        return std::nullopt;
    return known->second.cause;
}

}  // namespace repld
