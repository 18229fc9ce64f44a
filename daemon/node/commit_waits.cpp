#include "node/commit_waits.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "async/delay.hpp"
#include "core/sync_set.hpp"
#include "core/upstream.hpp"
#include "node/limits.hpp"
#include "node/reporting.hpp"
#include "postgres/server/control/start_gate.hpp"

namespace repld {

namespace {

constexpr duration commit_poll_least = std::chrono::milliseconds(30);
constexpr duration commit_poll_most = std::chrono::seconds(1);
// Both are within the time limit of a forwarded request.
constexpr duration returning_standby_limit = std::chrono::seconds(11);
constexpr duration streaming_standby_limit = std::chrono::seconds(8);
// For the start of a standby and its first connection.
constexpr duration stream_start_limit = std::chrono::seconds(7);
// The server's own list may need standbys that have not joined yet.
constexpr duration own_list_limit = std::chrono::seconds(3);

// Null unless it is reachable.
const node_status* status_now(const node_services& node, node_id id, const node_status& own) {
    if (id == own.id) return &own;
    return node.peers.is_linked(id) ? node.peers.status(id) : nullptr;
}

bool may_become_synchronous(const node_services& node, node_id standby, duration waited) {
    const cluster_state* const state = node.cluster.state();
    if (node.host.stopped() || state == nullptr || node.cluster.leader() == 0) return false;
    // R25: the primary has yet to learn of a clone or rewind, and will then readmit this node.
    const bool is_void = standby == node.cluster.id() && node.cluster.durable().voided != 0 &&
                         state->sync && state->sync->members.contains(standby);
    if (!is_void && !is_due_as_synchronous(*state, standby)) return false;
    if (state->sync && state->sync->keeps_owners_list && waited >= own_list_limit) return false;
    const node_status own = node.peers.own_status();
    const node_status* const status = status_now(node, standby, own);
    if (status == nullptr || status->awaits_delay()) return false;
    // In a pause nothing starts it.
    if (state->paused && status->state == node_status::stopped) return false;
    return status->streaming || waited < stream_start_limit;
}

}  // namespace

bool commit_watch::acknowledges(const postgres::observation& seen) {
    if (seen.core.state != server_state::primary) return false;
    if (!seen.core.rule) return seen.core.without_session && !seen.core.commits_wait;
    if (!first_end_) first_end_ = seen.wal_end;
    const auto before = std::exchange(waiting_, seen.sync_waits);
    const commit_rule& rule = *seen.core.rule;
    const auto confirming =
        std::ranges::count_if(seen.senders, [this](const postgres::sender_facts& sender) {
            return (sender.sync_state == "sync" || sender.sync_state == "quorum") &&
                   sender.flush >= *first_end_;
        });
    if (rule.hold || std::cmp_less(confirming, rule.owners ? seen.core.owners_needed : rule.needed))
        return false;
    // Commits may also wait for replay, or for the checkpointer to release them.
    return waiting_.empty() || std::ranges::any_of(before, [this](const postgres::sync_wait& each) {
               return std::ranges::find(waiting_, each) == waiting_.end();
           });
}

task<std::optional<duration>> await_commits(const node_services& node, boot_time deadline) {
    const boot_time begun = platform::boot_now();
    commit_watch watch;
    if (node.cluster.leads() && watch.acknowledges(node.server->last())) co_return duration::zero();
    while (!node.host.stopped() && node.cluster.leads()) {
        const postgres::observation seen = co_await node.server->observe();
        const duration waited = platform::boot_now() - begun;
        if (watch.acknowledges(seen)) co_return waited;
        if (platform::boot_now() >= deadline) break;
        const duration pause = std::clamp(waited / 20, commit_poll_least, commit_poll_most);
        co_await async::delay(pause);
    }
    co_return std::nullopt;
}

bool is_due_as_synchronous(const cluster_state& state, node_id standby) {
    const member* const m = state.find(standby);
    const unsigned wanted = state.settings.synchronous;
    if (wanted == 0 || m == nullptr || standby == state.leader || !m->may_be_synchronous())
        return false;
    if (!state.sync) return true;
    const auto listed = static_cast<unsigned>(state.sync->members.size() - 1);
    const unsigned required = required_standbys(state);
    if (state.sync->members.contains(standby)) return required < std::min(wanted, listed);
    // Beyond what is needed, the placement may leave it out (R27, R45).
    return required < wanted || (listed < 2 * wanted && wished_upstream(state, standby) == 0 &&
                                 state.settings.survive == failure_domain::host);
}

task<void> await_synchronous(const node_services& node, node_id standby,
                             net::progress_sink progress) {
    // The next command may stop the unit.
    if (standby == node.cluster.id() && node.server != nullptr)
        co_await node.server->instance().gate().command().wait();
    const boot_time begun = platform::boot_now();
    const auto settled = [&] {
        return !may_become_synchronous(node, standby, platform::boot_now() - begun);
    };
    if (settled()) co_return;
    report(progress, "synchronous",
           fmt::format("waiting for {} to become a synchronous standby",
                       node.cluster.quoted_name(standby)));
    co_await node.cluster.changes.until(settled, begun + returning_standby_limit);
    // Its verdict on a takeover has changed.
    if (standby != node.cluster.id()) co_await node.peers.refresh_status(standby, look_limit);
}

task<void> await_synchronous_standbys(const node_services& node) {
    const boot_time begun = platform::boot_now();
    const auto settled = [&] {
        const cluster_state* const state = node.cluster.state();
        return state == nullptr || std::ranges::none_of(state->members, [&](const member& m) {
                   const node_status* const status = node.peers.status(m.id);
                   return status != nullptr && status->streaming &&
                          may_become_synchronous(node, m.id, platform::boot_now() - begun);
               });
    };
    co_await node.cluster.changes.until(settled, begun + streaming_standby_limit);
}

}  // namespace repld
