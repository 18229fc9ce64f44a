#include "core/node/hung_server.hpp"

#include <algorithm>

namespace repld {

namespace {

constexpr duration hang_patience = std::chrono::seconds(10);

// Zero: it answers, or another task has to end first.
duration hung_for(const own_server& postgres, const durable_state& durable) {
    const server_observation& seen = postgres.seen();
    // During a rejoin, a start may include the rewind.
    const bool starts = postgres.doing<start_standby>() != nullptr && !durable.rejoining;
    if (seen.borrowed || seen.operation_runs || (postgres.is_busy() && !starts)) return {};
    if (!seen.hangs && seen.state != server_state::starting &&
        !(starts && seen.state == server_state::stopped))
        return {};
    return starts ? std::min(postgres.start_stalled_for(), postgres.task_age())
                  : postgres.start_stalled_for();
}

bool may_kill(const others& heard, const durable_state& durable) {
    return durable.state() != nullptr && !heard.leader_claims() &&
           !heard.pause_forbids(*durable.accepted) && !durable.is_out_of_service();
}

}  // namespace

bool votes_after_kill(const own_server& postgres, const others& heard,
                      const durable_state& durable) {
    // Any later, the kill has probably failed.
    return postgres.seen().hangs && may_kill(heard, durable) &&
           heard.without_leader() < durable.state()->settings.lease_duration + 2 * hang_patience;
}

bool holds_up_election(const own_server& postgres, const others& heard,
                       const durable_state& durable) {
    if (!may_kill(heard, durable) || postgres.stays_down()) return false;
    const cluster_state* const state = durable.state();
    const duration lease = state->settings.lease_duration;
    // Without a leader, only an election makes the others send anything.
    const bool is_asked = std::ranges::any_of(state->members, [&](const member& m) {
        return m.id != durable.id && heard.silent_for(m.id).value_or(duration::max()) < lease;
    });
    // The patience grows with the outage, so that a start with a long silent phase can finish.
    return is_asked && heard.without_leader() >= lease + hang_patience &&
           hung_for(postgres, durable) >= std::max(hang_patience, heard.without_leader() / 2);
}

}  // namespace repld
