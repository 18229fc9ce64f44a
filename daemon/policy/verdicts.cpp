#include "policy/verdicts.hpp"
#include "core/sync_set.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {
namespace {

using api::obstacle_cause;

constexpr duration commit_patience = std::chrono::seconds(5);
constexpr const char* next_step_hint = R"(Run "replctl cluster explain" for the next step.)";

api::obstacles with_action(api::obstacle found, api::action proposed) {
    found.action = std::move(proposed);
    return {std::move(found)};
}

const diagnostic* trouble_with(const node_status& status, const auto& is_wanted) {
    const auto found = std::ranges::find_if(status.troubles, is_wanted);
    return found != status.troubles.end() ? &*found : nullptr;
}

const diagnostic* full_disk_of(const node_status& status) {
    return trouble_with(status, [](const diagnostic& t) { return t.check == cause_id::disk; });
}

// The core's view is not enough, because in a pause the core leaves the server alone.
api::obstacles why_not_serving(const verdict_facts& f) {
    const auto because = [](obstacle_cause cause, std::string text,
                            std::string hint = next_step_hint) {
        return api::obstacles{{cause, std::move(text), cause_id::lease, std::move(hint)}};
    };
    const server_state server = f.seen.state;
    if (f.upgrading) return because(obstacle_cause::upgrading, "a major upgrade is in progress");
    if (f.state.paused && f.state.paused->work == 0 && server == server_state::stopped)
        return with_action(
            {obstacle_cause::server_down, "PostgreSQL is not running", cause_id::lease},
            api::propose("node service --action start"));
    if (!f.view.writable) return because(obstacle_cause::not_writable, f.view.state);
    switch (server) {
        case server_state::primary: return {};
        case server_state::standby:
            return because(obstacle_cause::in_recovery, "PostgreSQL is in recovery");
        case server_state::starting:
            return because(
                obstacle_cause::starting, "PostgreSQL is starting or recovering from a crash",
                "After recovery_limit, a standby takes over if it can be writable sooner. To "
                "wait less, lower that setting with \"replctl cluster settings\".");
        case server_state::unknown:
            if (!f.state.paused)
                return because(obstacle_cause::not_responding, "PostgreSQL is not responding");
            return with_action(
                {obstacle_cause::not_responding, "PostgreSQL is not responding", cause_id::lease},
                api::propose("node service --action restart --force",
                             "If it is stuck in a shutdown"));
        default: return because(obstacle_cause::server_down, "PostgreSQL is not running");
    }
}

// repld's own logins and status rows fail like everybody's.
api::obstacles why_writes_fail(const verdict_facts& f) {
    const auto fails_with = [&f](error_kind cause) {
        return trouble_with(f.status, [cause](const diagnostic& t) {
            return t.check == cause_id::metadata && t.cause == cause;
        });
    };
    if (f.seen.flush_stall >= commit_patience)
        return {{obstacle_cause::wal_stalled,
                 "commits are blocked, because the disk does not complete WAL writes",
                 cause_id::wal_writes,
                 "Check the storage of pg_wal. A standby that is ready takes over after "
                 "recovery_limit, "
                 "unless automatic failover is off; to fail over sooner, power off that host."}};
    if (const diagnostic* t = fails_with(error_kind::wraparound))
        return {{obstacle_cause::wraparound, "PostgreSQL has run out of transaction IDs", t->check,
                 t->hint}};
    const auto leave_host = [](obstacle_cause cause, const char* text) {
        return with_action(
            {cause, text, cause_id::commits},
            api::propose("standby switchover --force", "To resume writes on a standby"));
    };
    if (f.seen.fault == error_kind::disk_full || fails_with(error_kind::disk_full) != nullptr)
        return leave_host(obstacle_cause::disk_full, "writes fail, because its disk is full");
    if (f.seen.fault == error_kind::data_damaged)
        return leave_host(obstacle_cause::damaged,
                          "PostgreSQL refuses every session, because its data is damaged");
    return {};
}

api::obstacles why_some_writes_fail(const verdict_facts& f) {
    if (const diagnostic* disk = full_disk_of(f.status))
        return {{obstacle_cause::disk_full, disk->text, disk->check, disk->hint, true}};
    if (f.seen.fault == error_kind::out_of_resources ||
        f.seen.fault == error_kind::too_many_connections)
        return {{obstacle_cause::no_sessions, "PostgreSQL cannot open new sessions",
                 cause_id::configuration, R"(Run "replctl doctor" to see its error.)", true}};
    if (f.seen.without_session && f.seen.commits_wait)
        return {{obstacle_cause::other,
                 "repld cannot log in to see whether standbys confirm commits",
                 cause_id::configuration, R"(Run "replctl doctor".)", true}};
    if (f.read_only_at.empty()) return {};
    return {{obstacle_cause::read_only,
             fmt::format("default_transaction_read_only is on ({}), so only sessions that turn it "
                         "off can write",
                         f.read_only_at),
             cause_id::commits, "Unless that is intended, turn it off there and reload PostgreSQL.",
             true}};
}

api::obstacle guard_obstacle(const node_status& status) {
    return {obstacle_cause::guard, fmt::format("its guard is not working: {}", status.guard),
            cause_id::guard,
            R"(Run "systemctl status repld-guard" and "replctl daemon status" on that node.)"};
}

}  // namespace

unsigned confirming_standbys(const cluster_state& state, const server_observation& seen) {
    const unsigned agreed = required_standbys(state);
    const bool may_differ = may_continue_alone(state) && seen.rule && !seen.rule->hold;
    return may_differ ? std::min(agreed, seen.rule->needed) : agreed;
}

api::obstacles why_commits_wait(const cluster_state& state, const server_observation& seen) {
    if (state.switchover || seen.without_session) return {};
    const unsigned wanted = state.settings.synchronous;
    const bool managed = wanted > 0 && !(state.sync && state.sync->keeps_owners_list);
    const bool strict = state.settings.strict && managed;
    if (seen.commits_wait && !state.sync && wanted == 0)
        return {{obstacle_cause::no_majority,
                 "commits are held until a majority of the voters responds", cause_id::commits,
                 R"(Run "replctl doctor" to test the links.)"}};
    const unsigned needed = strict ? wanted : confirming_standbys(state, seen);
    const auto streaming = std::ranges::count(seen.standbys, 1U, &standby_seen::connections);
    if (seen.commits_wait && streaming < needed)
        return {{obstacle_cause::too_few_standbys,
                 fmt::format(
                     "commits are blocked, because {}{} of the {} required standbys are streaming",
                     strict ? "strict is on and " : "", streaming, needed),
                 cause_id::synchronous,
                 strict ? "Start or join a standby. To let commits proceed without one, run "
                          "\"replctl cluster settings strict off\"."
                 : may_continue_alone(state)
                     ? "They proceed after degrade_delay."
                     : "They proceed after degrade_delay, unless the cluster has no quorum."}};
    if (seen.longest_commit_wait < commit_patience) return {};
    if (strict)
        return {{obstacle_cause::unconfirmed,
                 "commits are blocked, because strict is on and the standbys do not confirm them",
                 cause_id::synchronous,
                 "The lag in \"replctl cluster show\" identifies the standby. Check its disk, its "
                 "network and, with remote_apply, its replay."}};
    return {{obstacle_cause::unconfirmed,
             "commits are waiting unusually long for synchronous standbys", cause_id::commits,
             managed ? R"(To replace a slow standby, run "replctl node set NODE synchronous=off".)"
                     : "Check the standbys that your synchronous_standby_names lists."}};
}

api::obstacles why_no_commits(const verdict_facts& facts) {
    api::obstacles found = why_not_serving(facts);
    if (found.empty()) found = why_writes_fail(facts);
    if (found.empty()) found = why_commits_wait(facts.state, facts.seen);
    return found.empty() ? why_some_writes_fail(facts) : found;
}

api::obstacles agreed_obstacles(const cluster_state& state, node_id id) {
    const member* m = state.find(id);
    if (m == nullptr || m->leaving)
        return {{obstacle_cause::leaving, "it is being removed from the cluster"}};
    api::obstacles all;
    if (m->drained)
        all.push_back({obstacle_cause::drained,
                       "it is drained",
                       {},
                       fmt::format(R"(Run "replctl node undrain {}" first.)", m->name)});
    if (m->priority <= 0)
        all.push_back(
            {obstacle_cause::priority,
             "its priority is 0",
             {},
             fmt::format(R"(To allow it, run "replctl node set {} priority=100".)", m->name)});
    if (state.sync && !state.sync->members.contains(id)) {
        std::string hint;
        if (m->no_sync)
            hint =
                fmt::format(R"(To allow it, run "replctl node set {} synchronous=on".)", m->name);
        else if (state.sync->keeps_owners_list)
            hint =
                "The primary's own synchronous_standby_names stays in force until enough standbys "
                "have joined and caught up.";
        all.push_back(
            {obstacle_cause::not_synchronous, "it is not a synchronous standby", {}, hint});
    }
    return all;
}

api::obstacles why_no_takeover(const verdict_facts& facts) {
    const cluster_state& state = facts.state;
    const server_observation& seen = facts.seen;
    api::obstacles all;
    const auto add = [&all](bool applies, obstacle_cause cause, const std::string& text,
                            bool partial = false) {
        if (applies && !text.empty() && std::ranges::count(all, text, &api::obstacle::text) == 0)
            all.push_back({.cause = cause, .text = text, .partial = partial});
    };
    add(state.paused.has_value(), obstacle_cause::paused, "the cluster is paused", true);
    add(state.settings.failover == failover_mode::manual, obstacle_cause::manual,
        "failover is set to manual", true);
    add(facts.view.failovers_rest > duration::zero(), obstacle_cause::failover_limit,
        "failover_limit is reached", true);
    for (api::obstacle& each : agreed_obstacles(state, facts.status.id))
        all.push_back(std::move(each));
    const bool runs = seen.state == server_state::standby;
    const bool led = facts.view.leader != 0;
    add(!runs, obstacle_cause::server_down, "PostgreSQL is not running as a standby");
    add(runs, obstacle_cause::held_back, seen.held_back, true);
    add(runs, obstacle_cause::needs_restart, seen.start_again);
    // A failover restarts it without the target, but a switchover would not wait for that.
    if (const diagnostic* target = trouble_with(
            facts.status, [](const diagnostic& t) { return t.check == cause_id::recovery_target; }))
        all.push_back({obstacle_cause::needs_restart,
                       "it must be restarted without its recovery target; a failover does that",
                       {},
                       target->hint,
                       true,
                       target->action});
    // Causes come before their effect.
    std::stable_partition(all.begin(), all.end(), [](const api::obstacle& each) {
        return each.cause != obstacle_cause::not_synchronous;
    });
    // Without a primary no standby streams.
    add(runs && led && !seen.streaming, obstacle_cause::not_streaming, "it is not streaming");
    add(!state.sync && exceeds_max_lag(state.settings, facts.missing_bytes), obstacle_cause::lag,
        "its lag exceeds max_lag", true);
    if (facts.status.guard_failed()) all.push_back(guard_obstacle(facts.status));
    if (seen.fault == error_kind::data_damaged)
        all.push_back({obstacle_cause::damaged, "its data is damaged", cause_id::configuration,
                       facts.status.advice, false, facts.status.repair});
    if (const diagnostic* disk = full_disk_of(facts.status))
        all.push_back({obstacle_cause::disk_full, disk->text, disk->check, disk->hint});
    // The rarer rules of the election.
    add(runs, obstacle_cause::other, facts.view.why_not_successor);
    add(all.empty() || (runs && !led), obstacle_cause::other, facts.view.why_not_candidate, true);
    return all;
}

std::optional<api::obstacle> defect_of(const node_status& status) {
    if (!status.takeover)
        return status.guard_failed() ? std::optional(guard_obstacle(status)) : std::nullopt;
    for (const api::obstacle& each : *status.takeover)
        if (!each.check.empty()) return each;
    return std::nullopt;
}

bool has_obstacle(const node_status& status, obstacle_cause cause) {
    return status.takeover &&
           std::ranges::count(*status.takeover, cause, &api::obstacle::cause) > 0;
}

bool may_take_over(const node_status& status) {
    return status.takeover ? std::ranges::all_of(*status.takeover, &api::obstacle::partial)
                           : !defect_of(status);
}

}  // namespace repld
