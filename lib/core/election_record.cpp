#include "core/election_record.hpp"

#include <algorithm>

namespace repld {

bool is_failover(const election_record& won, node_id winner) {
    // The old primary consents only in the last phase, and its consent counts as a request (R38).
    // Without it, the primary failed during the switchover.
    const std::optional<switchover_plan>& plan = won.before.switchover;
    const bool planned = plan && plan->to == winner &&
                         plan->at == switchover_plan::phase::handing_over && won.requested;
    return !planned && won.last_primary != winner;
}

loss_estimate estimate_loss(const election_record& won, bool unsafe_commits) {
    const cluster_state& before = won.before;
    // R26: positions prove nothing if the archive may have supplied another server's WAL.
    const bool same_end =
        won.last_wal == won.position || std::ranges::any_of(won.ranking, [&](const contender& c) {
            return c.id == won.last_primary && c.position == won.position;
        });
    const bool tainted = before.tainted != 0 && before.tainted == won.position.timeline;
    const bool in_doubt = (won.may_have_restored || tainted) && !same_end;
    if (in_doubt && (before.sync || won.last_wal.value_or(won.position) < won.position))
        return {failover_loss::unknown};
    // R20. An earlier election that accepted a loss has left the last primary out of S.
    if (before.sync && won.rule_verified && !unsafe_commits && !won.accepted_loss &&
        before.sync->members.contains(won.last_primary))
        return {failover_loss::none};
    // Another leader in between may have written too.
    if (before.leader != won.last_primary) return {failover_loss::unknown, won.known_loss};
    if (won.last_wal && won.last_wal->timeline == won.position.timeline) {
        // With synchronous_commit = off, acknowledged commits may never have been written.
        if (*won.last_wal <= won.position)
            return {unsafe_commits ? failover_loss::unknown : failover_loss::none};
        // In synchronous mode the rest may never have been acknowledged.
        if (before.sync && !won.rule_verified) return {failover_loss::unknown};
        return {failover_loss::known, won.last_wal->end.value - won.position.end.value};
    }
    // Nothing limits how long it acknowledged commits unheard.
    if (won.accepted_loss || before.paused || before.sync)
        return {failover_loss::unknown, won.known_loss};
    // Only the lease is certain to end commits: a daemon that hangs or has died cannot hold them
    // (R28). The position in the last heartbeat was up to two intervals old.
    const cluster_settings& settings = before.settings;
    return {failover_loss::unknown, won.known_loss,
            settings.lease_duration + 2 * settings.heartbeat_interval};
}

}  // namespace repld
