#include "core/node/hung_server.hpp"

#include <algorithm>

namespace repld {

namespace {

constexpr duration hang_patience = std::chrono::seconds(10);
// While no election waits for the server. Enough to attach a debugger and take a backtrace.
constexpr duration unhurried_hang_patience = std::chrono::seconds(30);
constexpr duration hang_patience_max = std::chrono::minutes(10);

// During a rejoin, a start may include the rewind.
bool is_being_started(const own_server& postgres, const durable_state& durable) {
    return postgres.doing<start_standby>() != nullptr && !durable.rejoining;
}

// Zero: it works, or another task has to end first.
duration hung_for(const own_server& postgres, const durable_state& durable) {
    const server_observation& seen = postgres.seen();
    const bool starts = is_being_started(postgres, durable);
    // An election repeats its freeze for as long as the walreceiver does not exit.
    const bool interruptible = starts || postgres.doing<freeze_server>() != nullptr;
    if (seen.borrowed || seen.operation_runs || (postgres.is_busy() && !interruptible)) return {};
    if (!seen.hangs && !seen.stalled && seen.state != server_state::starting &&
        !(starts && seen.state == server_state::stopped))
        return {};
    return starts ? std::min(postgres.start_stalled_for(), postgres.task_age())
                  : postgres.start_stalled_for();
}

bool may_kill(const others& heard, const durable_state& durable) {
    return durable.state() != nullptr && !heard.pause_forbids(*durable.accepted) &&
           !durable.is_out_of_service();
}

}  // namespace

std::optional<duration> disk_stall_limit(const cluster_settings& settings) {
    constexpr duration least = std::chrono::seconds(30);  // a busy disk is not a failed one
    if (settings.recovery_limit == duration::zero()) return std::nullopt;
    return std::max(settings.recovery_limit, least);
}

bool votes_after_kill(const own_server& postgres, const others& heard,
                      const durable_state& durable) {
    // Any later, the kill has probably failed.
    return postgres.seen().hangs && postgres.seen().state != server_state::standby &&
           may_kill(heard, durable) && !heard.leader_claims() &&
           heard.without_leader() < durable.state()->settings.lease_duration + 2 * hang_patience;
}

hang_remedy remedy_for_hang(const own_server& postgres, const others& heard,
                            const durable_state& durable) {
    if (!may_kill(heard, durable) || postgres.stays_down()) return hang_remedy::none;
    const duration hung = hung_for(postgres, durable);
    if (hung == duration::zero()) return hang_remedy::none;
    const server_observation& seen = postgres.seen();
    const cluster_state& state = *durable.state();
    const bool may_resume = postgres.was_stalled(hang_patience) &&
                            hung < disk_stall_limit(state.settings).value_or(duration::max());

    // Each patience grows with the outage, so that a start with a long silent phase can finish.
    const duration lease = state.settings.lease_duration;
    const bool has_partner = std::ranges::any_of(state.members, [&](const member& m) {
        return m.id != durable.id && m.role == node_role::data;
    });
    if (has_partner && !heard.leader_claims() && heard.without_leader() >= lease + hang_patience &&
        hung >= std::max(hang_patience, heard.without_leader() / 2)) {
        // Without a leader, only an election makes the others send anything.
        const bool is_asked = std::ranges::any_of(state.members, [&](const member& m) {
            return m.id != durable.id && heard.silent_for(m.id).value_or(duration::max()) < lease;
        });
        // R42: a stall is waited out, unless another candidate waits for this node's vote.
        if (is_asked) return hang_remedy::kill_to_vote;
        return may_resume ? hang_remedy::none : hang_remedy::restart;
    }
    if (may_resume) return hang_remedy::none;
    // A restart does nothing for a start that waits for WAL, or for a server that waits for its
    // disk.
    if (postgres.waited_for_disk(unhurried_hang_patience) ||
        !in_force(rule::hung_standby_restarted))
        return hang_remedy::none;
    const duration patience =
        std::clamp(postgres.unavailable_for() / 2, unhurried_hang_patience, hang_patience_max);
    return (seen.hangs || seen.stalled) && hung >= patience ? hang_remedy::restart
                                                            : hang_remedy::none;
}

}  // namespace repld
