#include "report/status/metrics.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "core/restored.hpp"
#include "core/sync_set.hpp"
#include "core/utf8.hpp"
#include "node/reporting.hpp"
#include "report/status/public_text.hpp"
#include "version/version.hpp"

namespace repld {

namespace {

// Within the quotes of a label. A warning may quote a path or a setting, which can hold any bytes.
std::string escaped(std::string_view text) {
    std::string out;
    for (const char c : valid_utf8(text)) {
        if (c == '\\' || c == '"') out += '\\';
        if (c == '\n')
            out += "\\n";
        else
            out += c;
    }
    return out;
}

using label = std::pair<std::string_view, std::string>;

// A family of samples with its head; samples of one family stay together.
class exposition {
public:
    explicit exposition(std::vector<label> common) : common_(std::move(common)) {}

    void family(std::string_view name, std::string_view type, std::string_view help) {
        name_ = name;
        text_ += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name, help, type);
    }
    template <class Number>
    void sample(Number value, const std::vector<label>& more = {}) {
        text_.append(name_).append("{");
        std::string_view before;
        const auto add = [&](const std::vector<label>& labels) {
            for (const auto& [key, text] : labels) {
                text_.append(before).append(key).append("=\"").append(escaped(text)).append("\"");
                before = ",";
            }
        };
        add(common_);
        add(more);
        text_ += "} ";
        if constexpr (std::is_floating_point_v<Number>)
            text_ += fmt::format("{:.3f}\n", value);
        else
            text_ += fmt::format("{:d}\n", value);
    }
    template <class Number>
    void gauge(std::string_view name, std::string_view help, Number value) {
        family(name, "gauge", help);
        sample(value);
    }
    [[nodiscard]] std::string take() { return std::move(text_); }

private:
    std::vector<label> common_;
    std::string_view name_;
    std::string text_;
};

void add_register(exposition& to, const metrics_facts& f) {
    const node_view& v = f.view;
    to.gauge("repld_primary", "1 if this node is the writable primary, as in GET /primary.",
             f.own.no_primary ? 0 : 1);
    to.gauge("repld_leader_known", "1 if this node knows which node holds the lease.",
             v.leader != 0 ? 1 : 0);
    to.gauge("repld_lease_remaining_seconds",
             "Time left on the lease that this node holds or has granted.", seconds(v.lease_left));
    to.gauge("repld_term", "Latest election term that this node has voted in.", v.promised.term);
    to.gauge("repld_paused", "1 if the cluster is paused, which disables automatic failover.",
             f.own.paused ? 1 : 0);
    to.gauge("repld_recent_failovers",
             "Automatic failovers within the window of the setting failover_limit.",
             v.failovers_lately);
    to.gauge("repld_failover_limit_seconds",
             "Time until failover_limit allows automatic failover again; 0 if it does now.",
             seconds(v.failovers_rest));
    if (f.failover) {
        to.family("repld_failover_timestamp_seconds", "gauge",
                  "Time of the last failover; the label loss says whether commits were lost.");
        std::vector<label> labels{{"failed", f.failover->failed},
                                  {"promoted", f.failover->promoted},
                                  {"timeline", fmt::to_string(f.failover->timeline)},
                                  {"loss", api::encode(f.failover->loss).get<std::string>()}};
        if (f.failover->synchronous) labels.push_back({"synchronous", "true"});
        to.sample(f.failover_time, labels);
    }
    to.gauge("repld_troubles", "Problems on this host that need an operator; see cluster show.",
             f.troubles);
    if (f.certificate) {
        to.gauge("repld_certificate_end_timestamp_seconds",
                 "Expiry time of this node's certificate or its CA's, whichever is earlier.",
                 f.certificate->end);
        to.gauge("repld_certificate_renewal_timestamp_seconds",
                 "Time from which doctor warns about the certificate's expiry.",
                 f.certificate->renewal);
    }
    to.gauge("repld_voters", "Number of voters in the cluster.", v.voters);
    if (f.shown && f.shown->quorum) {
        to.gauge("repld_voters_reached", "Number of voters that this node can reach.",
                 f.shown->quorum->reached);
        to.gauge("repld_quorum", "1 if a majority of voters is renewing the lease.",
                 f.shown->quorum->has_quorum ? 1 : 0);
    }
}

// The verdict of `cluster show`, with the cause of each problem of a member.
void add_health(exposition& to, const metrics_facts& f) {
    if (!f.shown) return;
    std::set<std::vector<label>> problems;  // Prometheus rejects duplicate samples
    // Warnings about the whole cluster have metrics of their own, and texts that count seconds.
    for (const diagnostic& warning : f.shown->warnings)
        if (warning.node && warning.is_problem())
            problems.insert({{"member", *warning.node},
                             {"check", warning.check.name()},
                             {"cause", public_text(warning.text)}});
    to.gauge("repld_healthy", "1 while cluster show finds no problem.",
             f.shown->has_problems() ? 0 : 1);
    if (problems.empty()) return;
    to.family("repld_member_problem", "gauge", "1 for each problem of a member, with its cause.");
    for (const auto& labels : problems) to.sample(1, labels);
}

void add_whatif(exposition& to, const std::vector<api::whatif_row>& rows) {
    if (rows.empty()) return;
    to.family("repld_survives_loss", "gauge",
              "1 if writes would continue without an operator after this host or location fails.");
    for (const api::whatif_row& row : rows)
        to.sample(row.is_survived() ? 1 : 0,
                  {{"scope", api::encode(row.scope).get<std::string>()},
                   {"name", row.name},
                   {"verdict", api::encode(row.verdict).get<std::string>()}});
}

// WAL that may fill the disk unnoticed.
void add_kept_wal(exposition& to, const metrics_facts& f) {
    if (f.unarchived) {
        to.gauge("repld_archive_waiting_files", "WAL files waiting to be archived.", *f.unarchived);
        to.gauge("repld_archive_failing", "1 if archive_command is failing.",
                 f.archive_fails ? 1 : 0);
    }
    if (f.slots.empty()) return;
    to.family("repld_slot_kept_bytes", "gauge", "WAL retained by a replication slot.");
    for (const postgres::slot_facts& slot : f.slots)
        if (slot.restart.valid())
            to.sample(f.wal_end.value - std::min(f.wal_end.value, slot.restart.value),
                      {{"slot", slot.name}});
    to.family("repld_slot_lost", "gauge", "1 if WAL required by the slot has been removed.");
    for (const postgres::slot_facts& slot : f.slots)
        to.sample(slot.wal_status == "lost" ? 1 : 0, {{"slot", slot.name}});
    if (f.foreign_slots.empty()) return;
    to.family("repld_slot_lag_bytes", "gauge",
              "WAL that the consumer of a slot has not confirmed.");
    for (const api::slot_status& slot : f.foreign_slots)
        to.sample(slot.lag_bytes, {{"slot", slot.name}});
    to.family("repld_slot_ready", "gauge", "1 if the standby could take the slot over.");
    for (const api::slot_status& slot : f.foreign_slots)
        for (const api::slot_copy& copy : slot.standbys)
            if (copy.state != api::copy_state::excluded && copy.state != api::copy_state::disabled)
                to.sample(copy.state == api::copy_state::ready ? 1 : 0,
                          {{"slot", slot.name}, {"standby", copy.node}});
}

label first_cause(const api::obstacles& all) {
    return {"reason", all.empty() ? "" : api::encode(all.front().cause).get<std::string>()};
}

void add_primary(exposition& to, const metrics_facts& f) {
    to.gauge("repld_waiting_commits", "Commits waiting for synchronous standbys.",
             f.waiting_commits);
    if (!f.synchronous) return;
    to.gauge("repld_synchronous_wanted", "Value of the cluster setting synchronous.",
             f.synchronous->wanted);
    to.gauge("repld_synchronous_required", "Standbys that must currently confirm each commit.",
             f.synchronous->required);
    to.gauge("repld_synchronous_standbys", "Standbys that are streaming and can confirm commits.",
             f.synchronous->present);
    to.gauge("repld_synchronous_degraded",
             "1 if too few standbys confirm commits; 0 for a single node and during planned work.",
             f.synchronous->degraded ? 1 : 0);
}

void add_standby(exposition& to, const metrics_facts& f) {
    to.gauge("repld_streaming", "1 if this standby is streaming.", f.own.streaming ? 1 : 0);
    to.gauge("repld_synchronous", "1 for a synchronous standby.",
             f.own.synchronous != sync_part::none ? 1 : 0);
    to.gauge("repld_replay_paused", "1 while replay is paused.", f.replay_paused ? 1 : 0);
    to.gauge("repld_replay_held",
             "1 while replay waits as configured: for its delay, or for a query within its limit.",
             f.replay_held ? 1 : 0);
    if (f.takeover) {
        to.family("repld_candidate", "gauge",
                  "1 if this standby is eligible for automatic failover; otherwise the label gives "
                  "the reason.");
        to.sample(f.takeover->empty() ? 1 : 0, {first_cause(*f.takeover)});
    }
    if (f.own.lag_bytes)
        to.gauge("repld_replication_lag_bytes",
                 "WAL written by the primary that this standby has not replayed.",
                 *f.own.lag_bytes);
    if (f.lag_seconds)
        to.gauge("repld_replication_lag_seconds",
                 "Age of the last replayed transaction; 0 when everything received is replayed.",
                 *f.lag_seconds);
}

void add_server(exposition& to, const metrics_facts& f) {
    if (f.own.witness) return;
    to.gauge("repld_postgres_up", "1 if the local PostgreSQL is accepting connections.",
             f.own.up() ? 1 : 0);
    if (f.guard_works)
        to.gauge("repld_guard_up", "1 if the local guard is responding.", *f.guard_works);
    if (f.gave_up) {
        to.gauge("repld_given_up_transactions",
                 "Transactions discarded by the last rewind or re-clone of this node.",
                 f.gave_up->first);
        to.gauge("repld_given_up_timestamp_seconds",
                 "Time of the last rewind or re-clone that discarded transactions.",
                 seconds(f.gave_up->second));
        if (f.gave_up_unacknowledged)
            to.gauge("repld_given_up_unacknowledged_timestamp_seconds",
                     "The same time, if none of those transactions had been acknowledged.",
                     seconds(f.gave_up->second));
    }
    if (f.commits) {
        to.family("repld_commits_possible", "gauge",
                  "On the leader: 1 if nothing is known to keep clients from committing; otherwise "
                  "the label gives the reason.");
        to.sample(f.commits->empty() ? 1 : 0, {first_cause(*f.commits)});
    }
    if (!f.own.up()) return;
    to.gauge("repld_postgres_version_number", "server_version_num of the local PostgreSQL.",
             f.own.server_version);
    to.gauge("repld_timeline", "Timeline of the local PostgreSQL.", f.own.timeline);
    if (f.received.valid())
        to.gauge("repld_wal_received_bytes", "Last WAL location received; on a primary, written.",
                 f.received.value);
    if (f.replayed.valid())
        to.gauge("repld_wal_replayed_bytes", "Last WAL location replayed; on a primary, written.",
                 f.replayed.value);
    to.gauge("repld_pending_restart", "1 if changed parameters require a restart.",
             f.pending_restart ? 1 : 0);
    add_kept_wal(to, f);
    if (f.own.standby())
        add_standby(to, f);
    else
        add_primary(to, f);
}

// The members as this node has heard of them. All nodes give the same, as long as their messages
// arrive.
void add_members(exposition& to, const std::vector<api::member_report>& nodes) {
    const auto each = [&](std::string_view name, std::string_view help, auto field) {
        to.family(name, "gauge", help);
        for (const api::member_report& node : nodes)
            if (const std::optional value = node.*field) to.sample(*value, {{"member", node.name}});
    };
    using report = api::member_report;
    each("repld_member_reachable", "1 if this node can reach the member.", &report::reachable);
    each("repld_member_last_seen_seconds", "Time since the last message from the member.",
         &report::last_seen_seconds);
    each("repld_member_streaming", "1 if the member is streaming.", &report::streaming);
    each("repld_member_lag_bytes", "WAL written by the primary that the member has not replayed.",
         &report::lag_bytes);
    each("repld_member_lag_seconds",
         "Replay lag of the member; it grows while the member is unreachable.",
         &report::lag_seconds);
}

}  // namespace

std::uint64_t wal_left_behind(const cluster_state& state, const wal_position& last) {
    const bool acknowledged = required_standbys(state) == 0;
    if (!acknowledged || state.timelines.empty() || left_by_restore(state, last)) return 0;
    const lineage where = locate(state, last);
    if (where.is != lineage::relation::diverged || last.end <= where.counts.end) return 0;
    return last.end.value - where.counts.end.value;
}

std::string metrics_text(const metrics_facts& facts) {
    exposition text({{"cluster", facts.own.cluster}, {"node", facts.own.node}});
    text.family("repld_build_info", "gauge", "Always 1; the version and the commit are labels.");
    text.sample(1, {{"version", facts.program_version}, {"commit", program_commit}});
    text.gauge("repld_uptime_seconds", "Time since this daemon started.", seconds(facts.uptime));
    text.family(
        "repld_clock_jumps_total", "counter",
        "Clock jumps detected on this host; each invalidates the lease until the next heartbeat.");
    text.sample(facts.clock_jumps);
    add_register(text, facts);
    add_health(text, facts);
    add_whatif(text, facts.whatif);
    add_server(text, facts);
    if (facts.shown) add_members(text, facts.shown->nodes);
    if (!facts.left_behind.empty()) {
        text.family("repld_member_lost_bytes", "gauge",
                    "WAL that only this member has, because it diverged in a failover.");
        for (const auto& [name, bytes] : facts.left_behind) text.sample(bytes, {{"member", name}});
    }
    if (!facts.lost_transactions.empty()) {
        text.family("repld_lost_transactions", "gauge",
                    "Lost transactions that this member had, until the loss is acknowledged.");
        for (const auto& [name, count] : facts.lost_transactions)
            text.sample(count, {{"member", name}});
    }
    return text.take();
}

}  // namespace repld
