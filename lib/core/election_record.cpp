#include "core/election_record.hpp"

namespace repld {

bool is_failover(const election_record& won, node_id winner) {
    const bool planned = won.before.switchover && won.before.switchover->to == winner;
    return !planned && won.last_primary != winner;
}

loss_estimate estimate_loss(const election_record& won, bool unsafe_commits) {
    const cluster_state& before = won.before;
    // R20. An earlier election that accepted a loss has left the last primary out of S.
    if (before.sync && !unsafe_commits && !won.accepted_loss &&
        before.sync->members.contains(won.last_primary))
        return {failover_loss::none};
    // Another leader in between may have written too.
    if (before.leader != won.last_primary) return {failover_loss::unknown, won.known_loss};
    if (won.last_wal && won.last_wal->timeline == won.position.timeline) {
        if (*won.last_wal <= won.position) return {failover_loss::none};
        return {failover_loss::known, won.last_wal->end.value - won.position.end.value};
    }
    // Nothing limits how long it acknowledged commits unheard.
    if (won.accepted_loss || before.paused || before.sync)
        return {failover_loss::unknown, won.known_loss};
    // R28 holds commits two heartbeats after the last one that a majority answered, and otherwise
    // the lease ends them. The position in that heartbeat was up to two intervals old.
    const cluster_settings& settings = before.settings;
    const duration unheard =
        settings.hold_commits ? 3 * settings.heartbeat_interval : settings.lease_duration;
    return {failover_loss::unknown, won.known_loss, unheard + 2 * settings.heartbeat_interval};
}

}  // namespace repld
