// The answers of a healthy cluster's nodes to the doctor: a pair of data nodes and a witness.
#pragma once

#include <string>
#include <utility>

#include "doctor/doctor_checks.hpp"

namespace repld::test {

using json = nlohmann::json;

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

inline doctor_told told_by(node_id id, const cluster_state& s) {
    doctor_told t;
    t.program_version = "1.0";
    t.host = host();
    for (const member& m : s.members) {
        reach r;
        r.to = m.id;
        if (m.id != id) r.ways["link"] = r.ways["peer port"] = {true, ""};
        if (id != 9 && m.id != 9) r.ways["sql"] = {true, ""};
        if (id != 9 && m.id != 9 && m.id != id) r.ways["replication"] = {true, ""};
        t.reached.push_back(std::move(r));
    }
    if (id == 9) return t;
    t.server = server(id == 1 ? 2 : 1);
    t.more = more();
    t.tablespaces = {{"free", {{"/mnt/fast", 50e9}}}};
    t.service = json::array({{{"action", "start"}, {"ok", true}, {"finding", "sudo allows it"}}});
    return t;
}

// A logical slot of PostgreSQL 17 that is meant to outlive a failover.
inline json consumer(bool synced = false) {
    return {{"name", "consumer"},   {"type", "logical"}, {"active", !synced},
            {"status", "reserved"}, {"failover", true},  {"synced", synced}};
}

struct doctor_fixture {
    cluster_state state = pair_and_witness();
    doctor_view view;
    doctor_fixture() {
        view.state = &state;
        view.leader = 1;
        for (const node_id id : {1U, 2U, 9U}) view.told[id] = told_by(id, state);
        view.clocks[2] = {0.9999, 1.0001};
    }
};

}  // namespace repld::test
