#include "report/status/http.hpp"
#include "node/damage_record.hpp"
#include "policy/losses.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <vector>

#include "features/security/certificates.hpp"
#include "features/slots/slot_publisher.hpp"
#include "node/reporting.hpp"
#include "platform/host.hpp"
#include "policy/verdicts.hpp"
#include "report/status/http_answers.hpp"
#include "report/status/metrics.hpp"
#include "report/status/patroni_answers.hpp"
#include "report/status/status_exchange.hpp"
#include "report/whatif/whatif.hpp"

namespace repld {

namespace {

// How long a primary's last report counts. For one lease no other node can write, and an election
// takes less than another one.
duration status_lifetime(const cluster_state& s) {
    return 2 * s.settings.lease_duration;
}

health_facts own_health(const http_context& c) {
    // This may be the first code that runs after the process or the machine stood still. The tick
    // lets the core end a lease that has run out meanwhile, before a client is sent here.
    c.cluster.advance_clock();
    const boot_time now = platform::boot_now();
    const node_view v = c.cluster.view();
    const cluster_state* s = c.cluster.state();
    health_facts f;
    f.node = c.host.config.node.name;
    f.cluster = c.cluster.durable().cluster;
    f.witness = !c.server;
    f.paused = s != nullptr && s->paused;
    if (const member* own = c.cluster.durable().self()) f.serves_reads = own->serves_reads();
    if (const member* m = s != nullptr ? s->find(v.leader) : nullptr) f.leader = m->name;
    if (!c.cluster.leads()) {
        f.no_leader = f.no_primary =
            f.witness ? "this node is a witness" : "this node does not hold the lease";
    } else {
        // A server that may start as a primary without a lease may do so because of a pause.
        const start_verdict start = c.cluster.core().may_start(now);
        const bool unenforced = start.as_it_is && start.lease_left == duration::zero();
        if (v.lease_left <= duration::zero() && !unenforced) f.no_leader = "the lease has expired";
        f.no_primary = why_not_writable(v, c.server->last().core.state, unenforced);
    }
    if (f.witness) return f;
    const postgres::observation& seen = c.server->last();
    // The last member of a cluster counts as joining while it leaves, and its server goes on.
    const bool dissolved = c.cluster.durable().is_dissolved();
    const bool dissolves = dissolved || (f.paused && s->paused->dissolves);
    const bool joins = c.joining.under_way() && !c.cluster.leads() && !dissolves;
    // Load balancers keep the primary while repld takes over, and after it has let go.
    if (seen.core.state == server_state::primary &&
        (c.joining.is_creating() || (dissolved && seen.core.marked.empty())))
        f.no_leader = f.no_primary = std::nullopt;
    f.server = joins ? server_state::unknown : seen.core.state;
    if (seen.closed) f.server = server_state::starting;
    f.server_reason =
        joins ? fmt::format("joining the cluster: {}", c.joining.step()) : seen.core.reason;
    f.damaged = seen.core.fault == error_kind::data_damaged;
    f.streaming = seen.core.streaming;
    // During a failover no standby streams, and none is missing anything.
    f.disconnected = v.writable && (!f.streaming || c.statuses.is_reception_stalled());
    f.delayed = seen.replay_paused || (seen.parameters && seen.parameters->apply_delay != "0");
    f.timeline = seen.timeline;
    f.server_version = seen.server_version;
    if (s == nullptr) return f;
    f.synchronous = sync_part_of(*s, c.cluster.id());
    f.lag_bytes_ready = s->settings.max_lag_bytes;
    // Only along one timeline do positions say which node is behind.
    const auto primary = c.board.primary_end(now - status_lifetime(*s));
    if (f.standby() && primary && (f.streaming || primary->timeline == f.timeline)) {
        f.lag_bytes = primary->end.value - std::min(primary->end.value, seen.replay.value);
        f.missing_bytes = primary->end.value - std::min(primary->end.value, seen.wal_end.value);
    }
    return f;
}

// The wall clock at a moment of CLOCK_BOOTTIME.
duration wall_clock_at(boot_time moment) {
    return platform::realtime_since_epoch() - (platform::boot_now() - moment);
}

patroni_facts own_patroni(const http_context& c, const health_facts& own) {
    patroni_facts f;
    f.own = own;
    f.joins = c.joining.under_way();
    const durable_state& durable = c.cluster.durable();
    f.system_identifier = durable.system_identifier;
    if (const cluster_state* s = c.cluster.state()) {
        const auto heard = c.board.majority_heard(*s, c.cluster.id(), platform::boot_now());
        if (heard) f.majority_heard = wall_clock_at(*heard);
    }
    if (!c.server) return f;
    const postgres::observation& seen = c.server->last();
    f.received = seen.wal_end;
    f.replayed = seen.replay;
    if (seen.last_replay_age_seconds)
        f.replayed_at = platform::realtime_since_epoch() -
                        std::chrono::duration_cast<duration>(
                            std::chrono::duration<double>(*seen.last_replay_age_seconds));
    f.replay_paused = seen.replay_paused;
    f.restores_wal = seen.has_restore_command();
    f.senders = seen.senders;
    server_inquiry::findings found = c.inquiry.last();
    f.started = std::move(found.started);
    f.pending_restart = std::move(found.pending_restart);
    return f;
}

metrics_facts::synchronous_counts count_synchronous(const cluster_state& s,
                                                    const server_observation& seen,
                                                    const node_status& own) {
    metrics_facts::synchronous_counts counts{s.settings.synchronous, 0, 0};
    counts.degraded = std::ranges::count(own.troubles, reported_cause(cause_id::synchronous),
                                         &diagnostic::check) > 0;
    if (!s.sync) return counts;
    counts.required = confirming_standbys(s, seen);
    for (const standby_seen& standby : seen.standbys)
        if (standby.connections == 1 && s.sync->members.contains(standby.id)) ++counts.present;
    return counts;
}

void add_damage_metrics(const http_context& c, const cluster_state& s, metrics_facts& m) {
    const damage_list& record = c.events.damage.entries();
    for (const api::damage_entry& each : record) {
        if (!each.tail || each.tail->node != c.cluster.id() || each.tail->transactions == 0 ||
            (m.gave_up && m.gave_up->second > each.tail->time))
            continue;
        m.gave_up = {each.tail->transactions, each.tail->time};
        m.gave_up_unacknowledged = loss_of(record, each) == failover_loss::none;
    }
    for (const api::damage_entry& each : open_losses(record)) {
        if (each.tail) {
            m.lost_transactions[each.tail->name] += each.tail->transactions;
            continue;
        }
        if (!c.cluster.leads()) continue;
        m.left_behind[each.failover->name] = each.failover->bytes;
        for (const member& other : s.members) {
            const node_status* const last = c.board.find(other.id);
            if (other.id == c.cluster.id() || last == nullptr) continue;
            if (const auto bytes = wal_left_behind(s, {last->timeline, last->receive}); bytes > 0)
                m.left_behind[other.name] = bytes;
        }
    }
}

void add_cluster_metrics(const http_context& c, const cluster_state& s, metrics_facts& m) {
    add_damage_metrics(c, s, m);
    if (c.cluster.leads())
        m.synchronous = count_synchronous(s, c.server->last().core, c.peers.own_status());
}

metrics_facts::certificate_times times_of(const net::certificate& ends) {
    const std::int64_t end = ends.end_time();
    return {end - static_cast<std::int64_t>(renewal_notice(seconds(ends.lifetime()))), end};
}

metrics_facts own_metrics(const http_context& c, const health_facts& own,
                          std::optional<api::failover_summary> failover) {
    metrics_facts m;
    m.program_version = c.host.process.program_version;
    m.uptime = platform::boot_now() - c.host.process.started;
    m.clock_jumps = c.events.history.clock_jumps();
    m.own = own;
    m.whatif = whatif_rows(c.cluster, c.peers);
    m.view = c.cluster.view();
    const node_status status = c.peers.own_status();
    m.troubles = status.troubles.size();
    if (c.proofs.certificate()) m.certificate = times_of(c.proofs.certificate()->first_to_end);
    if (auto shown = c.reporter.show_all()) m.shown = std::move(*shown);
    m.failover = std::move(failover);
    if (m.failover)
        m.failover_time = seconds(platform::realtime_since_epoch()) - m.failover->age_seconds;
    if (!c.server) return m;
    m.commits = status.commits;
    m.takeover = status.takeover;
    m.received = status.receive;
    m.replayed = status.replay;
    if (own.standby()) m.lag_seconds = status.lag_seconds;
    m.guard_works = status.guard.empty();
    const postgres::observation& seen = c.server->last();
    m.waiting_commits = seen.sync_waits.size();
    m.replay_paused = seen.replay_paused;
    m.slots = seen.slots;
    m.foreign_slots = c.slots.status();
    m.replay_held = status.replay_held;
    m.wal_end = seen.in_recovery ? seen.replay : seen.wal_end;
    const server_inquiry::findings found = c.inquiry.last();
    m.pending_restart = found.pending_restart.is_object();
    m.unarchived = found.unarchived;
    m.archive_fails = found.archive_fails;
    if (c.cluster.state() != nullptr) add_cluster_metrics(c, *c.cluster.state(), m);
    return m;
}

// The last events for the status page, from memory. "cluster event" reads the table, which may take
// longer.
json last_events(const http_context& c) {
    json events = json::array();
    std::vector<schema::event_row> recent(c.events.history.recent().rbegin(),
                                          c.events.history.recent().rend());
    // While there is no leader, the events of other nodes come late.
    std::stable_sort(recent.begin(), recent.end(),
                     [](const auto& a, const auto& b) { return a.time > b.time; });
    for (const schema::event_row& e : recent) {
        const member* m = c.cluster.find(e.node);
        events.push_back({{"time", e.time},
                          {"node_id", e.node},
                          {"node_name", m != nullptr ? json(m->name) : json(nullptr)},
                          {"event", e.event},
                          {"successful", e.successful},
                          {"details", e.details}});
    }
    return {{"node", c.host.config.node.name}, {"events", std::move(events)}};
}

task<net::http_answer> answer_failover(const http_context& c) {
    const auto summary = co_await c.last_failover();
    net::http_answer answer;
    answer.body = json_text({{"summary", api::encode(summary)},
                             {"whatif", api::encode(whatif_rows(c.cluster, c.peers))}});
    co_return answer;
}

task<net::http_answer> answer_metrics(const http_context& c) {
    auto failover = co_await c.last_failover();
    net::http_answer answer;
    answer.content_type = metrics_content_type;
    answer.body = metrics_text(own_metrics(c, own_health(c), std::move(failover)));
    co_return answer;
}

net::http_answer answer_now(const http_context& c, const net::http_request& request) {
    const health_facts own = own_health(c);
    if (auto health = answer_health(request, own)) return std::move(*health);
    if (auto key = answer_leader_key(request, own)) return std::move(*key);
    net::http_answer answer;
    const bool of_cluster =
        request.path == "/cluster" || request.path == "/config" || request.path == "/history";
    if (of_cluster && c.cluster.state() == nullptr) {
        answer.status = 503;
        answer.body = json_text(api::encode_reply(c.reporter.show()));
    } else if (request.path == "/cluster") {
        answer.body = json_text(cluster_document(*c.reporter.show(), *c.cluster.state()));
    } else if (request.path == "/config") {
        answer.body = json_text(config_document(c.cluster.state()->settings));
    } else if (request.path == "/history") {
        answer.body = json_text(history_document(*c.cluster.state(), c.inquiry.timelines()));
    } else if (request.path == "/patroni") {
        answer.body = json_text(patroni_document(own_patroni(c, own)));
    } else if (request.path == "/events") {
        answer.body = json_text(last_events(c));
    } else {
        answer.status = 404;
        answer.body = json_text(
            {{"error", fmt::format("path \"{}\" not found", request.path)},
             {"hint",
              "Valid paths are /primary, /replica, /read-only, /health, /liveness, /readiness, "
              "/cluster, /events, /metrics, and Patroni's /patroni, /config and /history."}});
    }
    return answer;
}

}  // namespace

task<net::http_answer> answer_http(http_context c, net::http_request request) {
    const cluster_state* s = c.cluster.state();
    if (s != nullptr &&
        c.board.is_asked_for(request.path, *s, c.cluster.id(), platform::boot_now()))
        co_await c.peers.refresh_statuses();
    if (request.path == "/failover") co_return co_await answer_failover(c);
    if (request.path == "/metrics") co_return co_await answer_metrics(c);
    co_return answer_now(c, request);
}

}  // namespace repld
