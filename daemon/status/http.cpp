#include "status/http.hpp"

#include <algorithm>
#include <vector>

#include "platform/boottime.hpp"
#include "platform/host.hpp"
#include "runtime/node_parts.hpp"
#include "security/certificates.hpp"
#include "status/http_answers.hpp"
#include "status/metrics.hpp"
#include "status/node_status.hpp"
#include "status/patroni_answers.hpp"
#include "status/status_exchange.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

// How long a primary's last report counts. For one lease no other node can write, and an election
// takes less than another one.
duration word_lasts(const cluster_state& s) {
    return 2 * s.settings.lease_duration;
}

health_facts own_health(node_parts& here) {
    // This may be the first code that runs after the process or the machine stood still. The tick
    // lets the core end a lease that has run out meanwhile, before a client is sent here.
    here.core.feed(tick{platform::realtime_since_epoch()});
    const boot_time now = platform::boot_now();
    const node& core = here.core.core();
    const node_view v = core.view();
    const cluster_state* s = here.state();
    health_facts f;
    f.node = here.config.node.name;
    f.cluster = core.durable().cluster;
    f.witness = !here.server;
    f.paused = s != nullptr && s->paused;
    if (const member* m = s != nullptr ? s->find(v.leader) : nullptr) f.leader = m->name;
    if (!core.is_leader()) {
        f.no_leader = f.no_primary = f.witness ? "it is a witness" : "it does not hold the lease";
    } else {
        // A server that may start as a primary without a lease may do so because of a pause.
        const start_verdict start = core.may_start(now);
        const bool unenforced = start.as_it_is && start.lease_left == duration::zero();
        if (v.lease_left <= duration::zero() && !unenforced) f.no_leader = "its lease has run out";
        f.no_primary = why_not_writable(v, here.server->last().core.state, unenforced);
    }
    if (f.witness) return f;
    const postgres::observation& seen = here.server->last();
    // The last member of a cluster counts as joining while it leaves, and its server goes on.
    const bool joins = here.joining.under_way() && !core.is_leader();
    f.server = joins ? server_state::unknown : seen.core.state;
    f.server_reason = joins ? "joins: " + here.joining.step() : seen.core.reason;
    f.streaming = seen.core.streaming;
    f.timeline = seen.timeline;
    f.server_version = seen.server_version;
    if (s == nullptr) return f;
    f.synchronous = sync_part_of(*s, here.config.node.id);
    f.lag_bytes_ready = s->settings.max_lag_bytes;
    // Only along one timeline do positions say which node is behind.
    const auto primary = here.board.primary_end(now - word_lasts(*s));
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

patroni_facts own_patroni(const node_parts& here, const health_facts& own) {
    patroni_facts f;
    f.own = own;
    f.joins = here.joining.under_way();
    const durable_state& durable = here.core.core().durable();
    f.system_identifier = durable.system_identifier;
    if (const cluster_state* s = here.state()) {
        const auto heard = here.board.majority_heard(*s, here.config.node.id, platform::boot_now());
        if (heard) f.majority_heard = wall_clock_at(*heard);
    }
    if (!here.server) return f;
    const postgres::observation& seen = here.server->last();
    f.received = seen.wal_end;
    f.replayed = seen.replay;
    if (seen.last_replay_age_seconds)
        f.replayed_at = platform::realtime_since_epoch() -
                        std::chrono::duration_cast<duration>(
                            std::chrono::duration<double>(*seen.last_replay_age_seconds));
    f.replay_paused = seen.replay_paused;
    f.restores_wal = !seen.restore_command.empty();
    f.senders = seen.senders;
    server_inquiry::findings found = here.inquiry.last();
    f.started = std::move(found.started);
    f.pending_restart = std::move(found.pending_restart);
    return f;
}

metrics_facts::synchronous_counts count_synchronous(const cluster_state& s,
                                                    const server_observation& seen) {
    metrics_facts::synchronous_counts counts{s.settings.synchronous, 0, 0};
    if (!s.sync) return counts;
    counts.required = s.sync->slack();
    for (const standby_seen& standby : seen.standbys)
        if (standby.connections == 1 && s.sync->members.contains(standby.id)) ++counts.present;
    return counts;
}

void add_cluster_metrics(const node_parts& here, const cluster_state& s, metrics_facts& m) {
    const server_observation& seen = here.server->last().core;
    if (!here.leads()) {
        m.obstacle = obstacle_to_promotion(m.own, m.view, seen, s, here.config.node.id);
        return;
    }
    m.synchronous = count_synchronous(s, seen);
    for (const member& other : s.members) {
        const node_status* last = here.board.find(other.id);
        if (other.id == here.config.node.id || last == nullptr) continue;
        if (const auto bytes = wal_left_behind(s, {last->timeline, last->receive}); bytes > 0)
            m.left_behind[other.name] = bytes;
    }
}

metrics_facts::certificate_times times_of(const net::certificate& ends) {
    const std::int64_t end = ends.end_time();
    return {end - static_cast<std::int64_t>(renewal_notice(seconds(ends.lifetime()))), end};
}

metrics_facts own_metrics(const node_parts& here, const health_facts& own) {
    metrics_facts m;
    m.program_version = here.process.program_version;
    m.uptime = platform::boot_now() - here.process.started;
    m.clock_jumps = here.notes.clock_jumps();
    m.own = own;
    m.view = here.core.core().view();
    m.troubles = here.troubles().size();
    if (here.proofs.certificate())
        m.certificate = times_of(here.proofs.certificate()->first_to_end);
    json shown = show_response(here);
    if (const auto body = shown.find("result"); body != shown.end()) m.shown = std::move(*body);
    if (!here.server) return m;
    const node_status status = own_status(here);
    m.received = status.receive;
    m.replayed = status.replay;
    if (own.standby()) m.lag_seconds = status.lag_seconds;
    m.guard_works = here.guard && here.guard->trouble().empty();
    const postgres::observation& seen = here.server->last();
    m.waiting_commits = seen.sync_waits.size();
    m.replay_paused = seen.replay_paused;
    m.slots = seen.slots;
    m.wal_end = seen.wal_end;
    const server_inquiry::findings found = here.inquiry.last();
    m.pending_restart = found.pending_restart.is_object();
    m.unarchived = found.unarchived;
    m.archive_fails = found.archive_fails;
    if (const auto& loss = here.server->gave_up(); loss && loss->what.counted)
        m.gave_up = {loss->what.transactions, wall_clock_at(loss->at)};
    if (here.state() != nullptr) add_cluster_metrics(here, *here.state(), m);
    return m;
}

// The last events for the status page, from memory. "cluster event" reads the table, which may take
// longer.
json last_events(const node_parts& here) {
    json events = json::array();
    std::vector<schema::event_row> lately(here.notes.recent().rbegin(), here.notes.recent().rend());
    // While there is no leader, the events of other nodes come late.
    std::stable_sort(lately.begin(), lately.end(),
                     [](const auto& a, const auto& b) { return a.time > b.time; });
    for (const schema::event_row& e : lately) {
        const member* m = here.state() != nullptr ? here.state()->find(e.node) : nullptr;
        events.push_back({{"time", e.time},
                          {"node_id", e.node},
                          {"node_name", m != nullptr ? json(m->name) : json(nullptr)},
                          {"event", e.event},
                          {"successful", e.successful},
                          {"details", e.details}});
    }
    return {{"node", here.config.node.name}, {"events", std::move(events)}};
}

net::http_answer answer_now(node_parts& here, const net::http_request& request) {
    const health_facts own = own_health(here);
    if (auto health = answer_health(request, own)) return std::move(*health);
    if (auto key = answer_leader_key(request, own)) return std::move(*key);
    net::http_answer answer;
    const bool of_cluster =
        request.path == "/cluster" || request.path == "/config" || request.path == "/history";
    if (of_cluster && here.state() == nullptr) {
        answer.status = 503;
        answer.body = json_text(show_response(here));
    } else if (request.path == "/cluster") {
        json shown = show_response(here);
        answer.body = json_text(cluster_document(std::move(shown["result"]), *here.state()));
    } else if (request.path == "/config") {
        answer.body = json_text(config_document(here.state()->settings));
    } else if (request.path == "/history") {
        answer.body = json_text(history_document(*here.state(), here.inquiry.timelines()));
    } else if (request.path == "/patroni") {
        answer.body = json_text(patroni_document(own_patroni(here, own)));
    } else if (request.path == "/events") {
        answer.body = json_text(last_events(here));
    } else if (request.path == "/metrics") {
        answer.content_type = metrics_content_type;
        answer.body = metrics_text(own_metrics(here, own));
    } else {
        answer.status = 404;
        answer.body =
            json_text({{"error", "nothing is at \"" + request.path + "\""},
                       {"hint",
                        "There are /primary, /replica, /read-only, /health, /liveness, /readiness, "
                        "/cluster, /events, /metrics, and Patroni's /patroni, /config and "
                        "/history."}});
    }
    return answer;
}

}  // namespace

task<net::http_answer> answer_http(node_parts& here, net::http_request request) {
    const cluster_state* s = here.state();
    if (s != nullptr && here.board.is_asked_for(request.path, *s, here.id(), platform::boot_now()))
        co_await renew_statuses(here);
    co_return answer_now(here, request);
}

}  // namespace repld
