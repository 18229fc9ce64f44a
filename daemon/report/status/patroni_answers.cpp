#include "report/status/patroni_answers.hpp"

#include <algorithm>
#include <utility>

#include "node/reporting.hpp"
#include "platform/time_text.hpp"
#include "postgres/client/conninfo.hpp"
#include "schema/rows.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

const char* role_word(sync_part part) {
    switch (part) {
        case sync_part::none: return "replica";
        case sync_part::each: return "sync_standby";
        case sync_part::quorum: return "quorum_standby";
    }
    return "replica";
}

// Whole seconds as an integer, as Patroni has them.
json seconds_number(duration d) {
    if (d % std::chrono::seconds(1) == duration::zero()) return d / std::chrono::seconds(1);
    return seconds(d);
}

std::string second_text(duration since_1970) {
    return platform::utc_text(since_1970, "%F %T+00:00");
}

std::string state_word(const patroni_facts& f) {
    if (f.joins) return "creating replica";
    return f.own.server == server_state::orphaned ? "crashed" : server_word(f.own.server);
}

json wal_of(const patroni_facts& f) {
    if (!f.own.standby()) return {{"location", f.received.value}};
    return {{"received_location", f.received.value},
            {"replayed_location", f.replayed.value},
            {"replayed_timestamp", f.replayed_at ? json(second_text(*f.replayed_at)) : json()},
            {"paused", f.replay_paused}};
}

json senders_of(const patroni_facts& f) {
    json all = json::array();
    for (const postgres::sender_facts& s : f.senders)
        all.push_back(
            {{"application_name", s.application_name},
             {"client_addr", s.client_address.empty() ? json(nullptr) : json(s.client_address)},
             {"state", s.state},
             {"sync_state", s.sync_state},
             {"sync_priority", s.sync_priority}});
    return all;
}

// The values of a parameter may be a command, or a secret of an extension.
json public_changes(json changes) {
    for (const auto& change : changes.items()) {
        api::parameter_state parameter;
        parameter.name = change.key();
        if (!may_be_secret(parameter)) continue;
        for (json& value : change.value())
            if (value.is_string() &&
                value.get<std::string>().find_first_not_of("0123456789") != std::string::npos)
                value = "(hidden)";
    }
    return changes;
}

void add_address(json& one, const std::string& conninfo) {
    const auto way = postgres::conninfo::parse_foreign(conninfo);
    if (!way) return;
    one["host"] = way->get("host").value_or("");
    const std::string port = way->get("port").value_or("5432");
    const bool number = port.size() < 6 && !port.empty() &&
                        port.find_first_not_of("0123456789") == std::string::npos;
    one["port"] = number ? json(std::stoi(port)) : json(port);
}

}  // namespace

json patroni_document(const patroni_facts& f) {
    const health_facts& own = f.own;
    const bool leads = own.up() ? !own.standby() : !own.no_leader;
    json body = {
        {"state", state_word(f)},
        {"role", own.witness ? "witness"
                 : leads     ? "primary"
                             : "replica"},
        {"dcs_last_seen", f.majority_heard.value_or(duration::zero()) / std::chrono::seconds(1)},
        {"patroni", {{"version", patroni_version}, {"scope", own.cluster}, {"name", own.node}}}};
    if (own.paused) body["pause"] = true;
    if (own.leader.empty()) body["cluster_unlocked"] = true;
    if (f.system_identifier != 0)
        body["database_system_identifier"] = std::to_string(f.system_identifier);
    if (own.witness || !own.up()) return body;
    body["server_version"] = own.server_version;
    body["timeline"] = own.timeline;
    body["xlog"] = wal_of(f);
    if (!f.started.empty()) body["postmaster_start_time"] = f.started;
    if (!f.senders.empty()) body["replication"] = senders_of(f);
    if (f.pending_restart.is_object() && !f.pending_restart.empty()) {
        body["pending_restart"] = true;
        body["pending_restart_reason"] = public_changes(f.pending_restart);
    }
    if (!own.standby()) return body;
    if (own.streaming)
        body["replication_state"] = "streaming";
    else if (f.restores_wal)
        body["replication_state"] = "in archive recovery";
    if (own.synchronous != sync_part::none) body[role_word(own.synchronous)] = true;
    return body;
}

json config_document(const cluster_settings& settings) {
    json own = json::object();
    for (const setting_row& row : list_settings(settings)) own[row.key] = row.value;
    return {{"ttl", seconds_number(settings.lease_duration)},
            {"loop_wait", seconds_number(settings.heartbeat_interval)},
            {"maximum_lag_on_failover", settings.max_lag_bytes},
            {"synchronous_mode", settings.synchronous > 0 ? json("quorum") : json(false)},
            {"synchronous_mode_strict", settings.strict},
            {"synchronous_node_count", std::max(settings.synchronous, 1U)},
            {"postgresql",
             {{"use_pg_rewind", settings.rejoin != rejoin_policy::follow}, {"use_slots", true}}},
            {"repld", std::move(own)}};
}

json history_document(const cluster_state& state, const timeline_times& begun) {
    json all = json::array();
    for (const timeline_entry& t : state.timelines) {
        if (t.parent == 0) continue;
        const auto at = begun.find(t.timeline);
        const member* by = state.find(t.by.node);
        // The first reason is PostgreSQL's own, of its history files.
        all.push_back({t.parent, t.fork.value,
                       t.restored ? "restored to a point in time" : "no recovery target specified",
                       at != begun.end() ? json(at->second) : json(nullptr),
                       by != nullptr ? json(by->name) : json(nullptr)});
    }
    return all;
}

json cluster_document(const api::cluster_report& report, const cluster_state& state) {
    json members = json::array();
    for (const api::member_report& node : report.nodes) {
        if (node.role == member_role::witness) continue;
        const bool leads = node.name == report.leader;
        json one = {{"name", node.name},
                    {"role", leads ? "leader" : role_word(sync_part_of(state, node.id))},
                    {"state", !leads && node.streaming == true ? "streaming" : node.state},
                    {"timeline", api::encode(node.timeline)}};
        add_address(one, node.conninfo.value_or(""));
        if (!leads) one["lag"] = node.lag_bytes ? json(*node.lag_bytes) : json("unknown");
        members.push_back(std::move(one));
    }
    json shown = api::encode(report);
    shown["scope"] = api::encode(report.cluster);
    shown["members"] = std::move(members);
    if (state.planned) {
        const auto name = [&](node_id id) {
            const member* m = state.find(id);
            return m != nullptr ? json(m->name) : json(nullptr);
        };
        shown["scheduled_switchover"] = {{"at", schema::wall_clock_text(state.planned->at)},
                                         {"from", name(state.planned->from)},
                                         {"to", name(state.planned->to)}};
    }
    return shown;
}

}  // namespace repld
