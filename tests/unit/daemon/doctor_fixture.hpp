// The reports of a healthy cluster, a pair of data nodes and a witness, as they are on the wire.
#pragma once

#include <string>
#include <utility>

#include "api/codec.hpp"
#include "report/doctor/doctor_checks.hpp"

namespace repld::test {

inline cluster_state pair_and_witness() {
    cluster_state s;
    s.cluster = "main";
    s.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}, {9, 99, "m", "w", node_role::witness}};
    for (member& m : s.members) m.address = "10.0.0." + std::to_string(m.id) + ":7432";
    s.members[0].conninfo = "host=10.0.0.1 user=repld dbname=repld";
    s.members[1].conninfo = "host=10.0.0.2 user=repld dbname=repld";
    s.voters = {1, 2, 9};
    s.leader = 1;
    return s;
}

inline json server(node_id other) {
    return {{"server_version", 150008},
            {"in_recovery", other == 1},
            {"wal_log_hints", true},
            {"data_checksums", false},
            {"archive_mode", "on"},
            {"archive_ready", 0},
            {"slots", json::array({{{"name", "repld_" + std::to_string(other)},
                                    {"type", "physical"},
                                    {"active", true},
                                    {"status", "reserved"}}})},
            {"limits",
             {{"max_connections", 100},
              {"max_worker_processes", 8},
              {"max_wal_senders", 10},
              {"max_prepared_transactions", 0},
              {"max_locks_per_transaction", 64},
              {"max_replication_slots", 10}}}};
}

inline json more() {
    return {{"role",
             {{"login", true},
              {"replication", true},
              {"superuser", false},
              {"monitors", true},
              {"expired", false},
              {"not_granted", json::array()}}},
            {"wal_level", "replica"},
            {"hot_standby", true},
            {"full_page_writes", true},
            {"fsync", true},
            {"tablespaces", json::array()},
            {"hba_errors", json::array()},
            {"file_errors", json::array()},
            {"pending_restart", json::array()}};
}

inline json host() {
    return {{"free", {{"state", 5e9}, {"data", 50e9}, {"wal", 50e9}}},
            {"missing_programs", json::array()},
            {"mount_point", false},
            {"units",
             {{"systemd", true},
              {"server", "postgresql@15-main.service"},
              {"start_check", true},
              {"repld", true},
              {"guard", true}}}};
}

inline json probe(bool ok, const char* failure = "") {
    return {{"ok", ok}, {"failure", failure}};
}

inline json report_of(node_id id, const cluster_state& s) {
    json report = {{"program_version", "1.0"}, {"host", host()}};
    for (const member& m : s.members) {
        json ways = json::object();
        if (m.id != id) ways["link"] = ways["peer port"] = probe(true);
        if (id != 9 && m.id != 9) ways["sql"] = probe(true);
        if (id != 9 && m.id != 9 && m.id != id) ways["replication"] = probe(true);
        report["reached"].push_back({{"to", m.id}, {"ways", ways}});
    }
    if (id == 9) return report;
    report["server"] = server(id == 1 ? 2 : 1);
    report["more"] = more();
    report["tablespaces"] = {{"free", {{"/mnt/fast", 50e9}}}};
    report["service"] =
        json::array({{{"action", "start"}, {"ok", true}, {"finding", "sudo allows it"}}});
    return report;
}

// A logical slot of PostgreSQL 17 that is meant to outlive a failover.
inline json consumer(bool synced = false) {
    return {{"name", "consumer"},   {"type", "logical"}, {"active", !synced},
            {"status", "reserved"}, {"failover", true},  {"synced", synced}};
}

struct doctor_fixture {
    cluster_state state = pair_and_witness();
    doctor_view view;
    std::map<node_id, json> reports;
    doctor_fixture() {
        view.state = &state;
        view.leader = 1;
        for (const node_id id : {1U, 2U, 9U}) reports[id] = report_of(id, state);
        view.clocks[2] = {0.9999, 1.0001};
    }
    [[nodiscard]] std::vector<api::doctor_finding> examine() {
        view.reports.clear();
        for (const auto& [id, body] : reports)
            view.reports[id] = *api::decode<api::node_report>(body);
        return present_findings(view, run_doctor_checks(view));
    }
};

}  // namespace repld::test
