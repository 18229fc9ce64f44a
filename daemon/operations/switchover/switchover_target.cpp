#include "operations/switchover/switchover_target.hpp"

#include <spdlog/fmt/fmt.h>

#include <limits>

#include "api/status.hpp"
#include "async/delay.hpp"
#include "features/parameters/diff.hpp"
#include "features/poolers/pooled_server.hpp"
#include "features/slots/foreign_slots.hpp"
#include "features/slots/slot_publisher.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "policy/verdicts.hpp"
#include "postgres/server/control/rule.hpp"
#include "server/inspect/programs.hpp"
#include "server/inspect/reach.hpp"
#include "server/inspect/server_facts.hpp"

namespace repld {

namespace {

constexpr duration node_facts_limit = std::chrono::seconds(3);
constexpr duration target_poll_interval = std::chrono::milliseconds(100);
// For a target that has caught up to become a synchronous standby.
constexpr duration admission_limit = std::chrono::seconds(10);
constexpr duration replay_poll_interval = std::chrono::milliseconds(200);
constexpr duration replay_stall_limit = std::chrono::seconds(15);
constexpr duration replay_lag_wanted = std::chrono::milliseconds(400);
constexpr duration replay_lag_tolerated = std::chrono::seconds(1);
// Laps in a row that are no faster than the best. One slow lap may be a VACUUM.
constexpr unsigned slow_laps_max = 3;

// As its walsender has last heard. That is current while the primary writes.
lsn replayed_by(const node_services& ctx, node_id id) {
    const member* m = ctx.cluster.state()->find(id);
    if (m == nullptr) return {};
    for (const auto& sender : ctx.server->last().senders)
        if (!postgres::members_seen({sender}, {{id, m->name}}).empty()) return sender.replay;
    return {};
}

// Nothing if its daemon refuses the request.
task<std::optional<api::server_facts>> facts_of_node(const node_services& ctx, node_id id) {
    if (id == ctx.cluster.id()) co_return co_await collect_server_facts(ctx.host, ctx.server);
    const api::server_facts_request request{};
    auto reply = co_await ctx.peers.call(id, request, node_facts_limit);
    if (reply) co_return std::move(*reply);
    if (reply.answered) co_return std::nullopt;
    co_return api::server_facts{.failure = reply.error().message};
}

task<std::map<node_id, api::server_facts>> facts_of_all(const node_services& ctx) {
    std::map<node_id, api::server_facts> all;
    const std::vector<member> members = ctx.cluster.state()->members;
    for (const member& m : members) {
        if (m.role != node_role::data) continue;
        auto facts = co_await facts_of_node(ctx, m.id);
        if (facts) all[m.id] = std::move(*facts);
    }
    co_return all;
}

switchover_view switchover_view_of(const node_services& ctx, node_id to) {
    switchover_view v;
    v.state = ctx.cluster.state();
    v.from = ctx.cluster.id();
    v.to = to;
    const node_view core = ctx.cluster.view();
    v.from_writable = core.writable;
    v.voters_reached = core.reached;
    v.to_reachable = ctx.peers.is_linked(to) && ctx.cluster.core().is_answered_by(to);
    const postgres::observation& seen = ctx.server->last();
    v.standbys_known = !seen.by_files;
    if (const node_status* target = ctx.peers.status(to); target != nullptr && seen.by_files)
        v.to_streaming = target->streaming && target->upstream == v.from;
    for (const standby_seen& s : seen.core.standbys) {
        if (s.id != to) continue;
        v.to_streaming = true;
        v.lag_bytes = seen.wal_end > s.flushed ? seen.wal_end.value - s.flushed.value : 0;
    }
    return v;
}

// Changes with each start of that node's daemon; 0: there is no link.
nonce boot_of(const peer_service& peers, node_id id) {
    for (const auto& link : peers.links())
        if (link.peer == id && link.up) return link.remote.boot;
    return 0;
}

// Reports to the caller, and to everybody who looks at the cluster.
void report_wait(const node_services& ctx, asked_switchover& asked, const request_context& call,
                 const std::string& step, std::string until) {
    call.report(step, fmt::format("waiting until {}", until));
    asked.until = std::move(until);
    ctx.peers.publish_status();
}

// An operator may ask for a switchover right after the start of this daemon or of the target's, or
// after a failover or the target's return.
task<void> wait_for_target(const node_services& ctx, asked_switchover& asked, boot_time deadline,
                           const request_context& call) {
    const node_id to = asked.to;
    const boot_time begun = platform::boot_now();
    std::optional<boot_time> started_at;
    std::optional<boot_time> linked_at;  // as seen here
    boot_time reported_at{};
    while (ctx.cluster.leads() && !asked.is_aborted()) {
        co_await ctx.server->observe();
        const duration leading_for = ctx.cluster.view().leading_for;
        const boot_time now = platform::boot_now();
        switchover_view view = switchover_view_of(ctx, to);
        const node_status* target = ctx.peers.status(to);
        const bool linked = ctx.peers.is_linked(to);
        if (linked && target != nullptr && target->state == node_status::starting) started_at = now;
        if (!linked) {
            // Its daemon is being restarted, or its host is gone.
            started_at = std::max(started_at, ctx.peers.heard_at(to));
            linked_at.reset();
        } else if (!linked_at) {
            linked_at = now;
        }
        if (started_at) view.to_started_for = now - *started_at;
        if (!ctx.cluster.leads() || now >= deadline) co_return;
        // It answers the next heartbeat, or refuses. One that streams may still be in R9's wait.
        const bool answers_soon =
            linked_at && !view.to_reachable &&
            now - *linked_at <
                2 * view.state->settings.heartbeat_interval +
                    (view.to_streaming ? view.state->settings.lease_duration : duration::zero());
        const bool becomes_synchronous = view.to_streaming && now - begun < admission_limit &&
                                         view.lag_bytes <= view.state->settings.max_lag_bytes &&
                                         is_due_as_synchronous(*view.state, to);
        if (!answers_soon && !becomes_synchronous && !may_come_back(view, leading_for)) co_return;
        if (now - reported_at >= switchover_report_interval) {
            report_wait(ctx, asked, call, "standby",
                        fmt::format("{} can take over", ctx.cluster.quoted_name(to)));
            reported_at = now;
        }
        co_await async::delay(target_poll_interval);
    }
}

error aborted_error(const cluster_service& cluster, const asked_switchover& asked) {
    return error{errc::failed_undone,
                 fmt::format("the switchover to {} was aborted{}", cluster.quoted_name(asked.to),
                             asked.aborted_by.empty() ? "" : " by " + asked.aborted_by),
                 "It had not started."};
}

// Usually another switchover began at the same time and was quicker.
std::string what_changed(const cluster_service& cluster) {
    if (const auto& other = cluster.state()->switchover)
        return fmt::format("a switchover to \"{}\" was started (operation {})",
                           api::name_or_id(*cluster.state(), other->to), other->id);
    if (cluster.leader() != 0 && !cluster.leads())
        return fmt::format("{} became the primary", cluster.quoted_name(cluster.leader()));
    return "the cluster changed";
}

}  // namespace

wait_limit::wait_limit(const api::switchover_request& request)
    : length_(request.wait.value_or(api::wait_default)),
      follows_progress_(request.wait_follows_progress),
      at_(platform::boot_now() + length_) {}

void wait_limit::note_progress() {
    if (follows_progress_) at_ = platform::boot_now() + length_;
}

task<result<switchover_view>> examine_switchover(const switchover_context& ctx,
                                                 asked_switchover& asked, boot_time deadline,
                                                 const request_context& call, bool restarted) {
    const cluster_service& cluster = ctx.cluster;
    const std::string name = cluster.quoted_name(asked.to);
    std::map<node_id, api::server_facts> facts;
    nonce examined = 0;
    do {
        co_await wait_for_target(ctx, asked, deadline, call);
        if (asked.is_aborted()) co_return aborted_error(cluster, asked);
        asked.until.clear();
        call.report("checks", "checking all nodes");
        examined = boot_of(ctx.peers, asked.to);
        facts = co_await facts_of_all(ctx);
        // Once more if its daemon was restarted meanwhile.
    } while (boot_of(ctx.peers, asked.to) != examined && platform::boot_now() < deadline);
    const api::probe_result as_standby = co_await probe_upstream(ctx.host, cluster, asked.to);
    api::probe_result identified;
    if (const member* to = cluster.find(asked.to); to != nullptr && as_standby.ok) {
        const node_services& own_node = ctx;
        identified = co_await probe_member(own_node, *to);
    }
    const auto configuration = co_await collect_config_facts(ctx.host);
    const auto wrong_programs = co_await check_server_control(*ctx.server);
    const node_services& services = ctx;
    auto differences = co_await difference_checks(services, asked.to, restarted);
    co_await ctx.peers.refresh_status(asked.to, node_facts_limit);
    // A standby that came back since the last observation would be refused.
    co_await ctx.server->observe();
    co_await ctx.foreign_slots.remember();
    co_await ctx.slots.refresh(asked.to);
    if (asked.is_aborted()) co_return aborted_error(cluster, asked);
    if (!cluster.leads() || cluster.find(asked.to) == nullptr)
        co_return error{errc::refused, fmt::format("cannot switch over to {}", name),
                        fmt::format("During the checks, {}.", what_changed(cluster)), "Try again."};
    switchover_view view = switchover_view_of(ctx, asked.to);
    view.facts = std::move(facts);
    view.differences = std::move(differences);
    if (!as_standby.ok) view.to_refuses = as_standby.failure;
    if (identified.other_server) view.wrong_address = identified.failure;
    if (configuration) view.file_errors = check_config_files(configuration->file_errors);
    if (wrong_programs) view.wrong_programs[view.from] = *wrong_programs;
    view.commits = ctx.peers.own_status().commits.value_or(api::obstacles());
    const node_status* const target = ctx.peers.status(asked.to);
    if (target == nullptr) co_return view;
    view.takeover = target->takeover;
    for (const diagnostic& t : target->troubles)
        if (t.check == cause_id::programs) view.wrong_programs[asked.to] = {t.text, t.hint};
    co_return view;
}

task<void> wait_for_slots(const switchover_context& ctx, asked_switchover& asked,
                          boot_time deadline, const request_context& call) {
    boot_time reported_at{};
    std::function<bool(const std::string&)> proceed = [&](const std::string& reason) {
        if (platform::boot_now() - reported_at >= switchover_report_interval) {
            reported_at = platform::boot_now();
            report_wait(ctx, asked, call, "slots",
                        fmt::format("the slots are ready ({}); writes continue", reason));
        }
        return !asked.is_aborted();
    };
    co_await ctx.slots.wait_for(asked.to, deadline, std::move(proceed));
}

// Bytes say little about time: each 60-byte record of a VACUUM may cost a random read. So replay is
// timed in laps, each of which ends when the target has replayed what the primary had written at
// its beginning.
task<std::string> wait_for_replay(const node_services& ctx, asked_switchover& asked,
                                  wait_limit limit, const request_context& call) {
    const std::string name = ctx.cluster.quoted_name(asked.to);
    double least = std::numeric_limits<double>::max();
    lsn furthest{};
    boot_time shrunk_at = platform::boot_now();
    boot_time advanced_at = shrunk_at;
    boot_time lap_begun = shrunk_at;
    boot_time reported_at{};
    lsn lap_end = ctx.server->last().wal_end;
    duration last_lap = duration::max();
    duration best_lap = duration::max();
    unsigned slow_laps = 0;
    for (;;) {
        co_await async::delay(replay_poll_interval);
        co_await ctx.server->observe();
        if (!ctx.cluster.leads() || asked.is_aborted()) co_return "";
        const boot_time now = platform::boot_now();
        const auto max_lag = static_cast<double>(ctx.cluster.state()->settings.max_lag_bytes);
        const lsn replayed = replayed_by(ctx, asked.to);
        if (replayed >= lap_end) {
            last_lap = now - std::exchange(lap_begun, now);
            lap_end = ctx.server->last().wal_end;
            if (last_lap <= replay_lag_wanted) co_return "";
            slow_laps = last_lap < best_lap ? 0 : slow_laps + 1;
            best_lap = std::min(best_lap, last_lap);
        }
        auto facts = co_await facts_of_node(ctx, asked.to);
        if (!facts) co_return "";
        // A query that gets in the way for a moment is no reason to begin with a backlog.
        facts->replay_held_by.reset();
        if (!should_catch_up(*facts)) co_return "";
        const auto behind = static_cast<double>(facts->replay_bytes_behind.value_or(0));
        if (behind < least) shrunk_at = now;
        if (behind < least || replayed > furthest) {
            advanced_at = now;
            limit.note_progress();
        }
        least = std::min(least, behind);
        furthest = std::max(furthest, replayed);
        const bool falls_behind = now - shrunk_at >= replay_stall_limit &&
                                  (slow_laps >= slow_laps_max || behind > least + max_lag);
        const bool stalled = now - advanced_at >= replay_stall_limit;
        if (stalled) co_return "its replay is making no progress";
        if (falls_behind || now >= limit.at()) {
            if (std::max(last_lap, now - lap_begun) <= replay_lag_tolerated) co_return "";
            co_return falls_behind ? "it is not catching up" : "it has not caught up within --wait";
        }
        if (now - reported_at >= switchover_report_interval) {
            reported_at = now;
            report_wait(ctx, asked, call, "replay",
                        fmt::format("{} has replayed its backlog ({:.1f}MB); writes continue", name,
                                    behind / (1024 * 1024)));
        }
    }
}

}  // namespace repld
