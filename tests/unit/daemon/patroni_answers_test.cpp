#include "report/status/patroni_answers.hpp"

#include "catch.hpp"
#include "report/status/server_inquiry.hpp"

using namespace repld;
using namespace std::chrono_literals;
using nlohmann::json;

namespace {

constexpr duration noon = 1782907200s;  // 2026-07-01 12:00:00 UTC

patroni_facts patroni_primary() {
    patroni_facts f;
    f.own.node = "n1";
    f.own.cluster = "main";
    f.own.leader = "n1";
    f.own.server = server_state::primary;
    f.own.timeline = 3;
    f.own.server_version = 150004;
    f.system_identifier = 7268616322854375442U;
    f.majority_heard = noon;
    f.received = lsn{67395656};
    f.started = "2026-07-01 11:00:00.5+00:00";
    f.senders = {{.pid = 7,
                  .application_name = "n2",
                  .state = "streaming",
                  .client_address = "10.0.0.12",
                  .sync_state = "async"}};
    return f;
}

patroni_facts patroni_standby() {
    patroni_facts f = patroni_primary();
    f.own.node = "n2";
    f.own.no_leader = f.own.no_primary = "it does not hold the lease";
    f.own.server = server_state::standby;
    f.own.streaming = true;
    f.replayed = lsn{67395000};
    f.replayed_at = noon + 1s;
    f.senders.clear();
    return f;
}

// n1 leads, n2 and n3 may be synchronous, w is a witness.
cluster_state state_of(unsigned quorum) {
    cluster_state s;
    s.cluster = "main";
    s.leader = 1;
    for (const node_id id : {1U, 2U, 3U}) {
        member m;
        m.id = id;
        m.name = "n" + std::to_string(id);
        s.members.push_back(m);
    }
    if (quorum > 0) s.sync = synchronous_set{{1, 2, 3}, quorum, {}};
    return s;
}

}  // namespace

TEST_CASE("patroni: a primary, with the members of Patroni's documentation") {
    const json told = patroni_document(patroni_primary());
    CHECK(told == json::parse(R"({
      "state": "running", "role": "primary", "server_version": 150004, "timeline": 3,
      "postmaster_start_time": "2026-07-01 11:00:00.5+00:00", "xlog": {"location": 67395656},
      "replication": [{"application_name": "n2", "client_addr": "10.0.0.12", "state": "streaming",
                       "sync_state": "async", "sync_priority": 0}],
      "dcs_last_seen": 1782907200, "database_system_identifier": "7268616322854375442",
      "patroni": {"version": "4.0.0", "scope": "main", "name": "n1"}})"));
}

TEST_CASE("patroni: a standby") {
    patroni_facts f = patroni_standby();
    json told = patroni_document(f);
    CHECK(told["role"] == "replica");
    CHECK(told["replication_state"] == "streaming");
    CHECK(told["xlog"] == json{{"received_location", 67395656},
                               {"replayed_location", 67395000},
                               {"replayed_timestamp", "2026-07-01 12:00:01+00:00"},
                               {"paused", false}});
    for (const char* absent : {"pause", "cluster_unlocked", "pending_restart", "sync_standby",
                               "quorum_standby", "replication"})
        CHECK_FALSE(told.contains(absent));
    f.own.synchronous = sync_part::each;
    f.own.paused = true;
    f.own.leader.clear();
    f.own.streaming = false;
    f.restores_wal = true;
    f.pending_restart = {{"max_connections", {{"old_value", "100"}, {"new_value", "101"}}}};
    told = patroni_document(f);
    CHECK(told["sync_standby"] == true);
    CHECK(told["pause"] == true);
    CHECK(told["cluster_unlocked"] == true);
    CHECK(told["pending_restart"] == true);
    CHECK(told["replication_state"] == "in archive recovery");
    f.own.synchronous = sync_part::quorum;
    CHECK(patroni_document(f)["quorum_standby"] == true);
}

TEST_CASE("patroni: a server that is down, one that is made, and a witness") {
    patroni_facts f = patroni_standby();
    f.own.server = server_state::orphaned;
    json told = patroni_document(f);
    CHECK(told["state"] == "crashed");
    CHECK(told["role"] == "replica");
    CHECK_FALSE(told.contains("timeline"));
    f.joins = true;
    CHECK(patroni_document(f)["state"] == "creating replica");
    f = {};
    f.own.witness = true;
    f.own.no_leader = f.own.no_primary = "it is a witness";
    told = patroni_document(f);
    CHECK(told["role"] == "witness");
    CHECK(told["patroni"]["version"] == patroni_version);
    CHECK(told["dcs_last_seen"] == 0);
}

TEST_CASE("patroni: the configuration changes with the settings alone") {
    cluster_settings settings;
    const json before = config_document(settings);
    CHECK(before["ttl"] == 6);
    CHECK(before["loop_wait"] == 1);
    CHECK(before["maximum_lag_on_failover"] == 16777216);
    CHECK(before["synchronous_mode"] == false);
    CHECK(before["repld"]["lease_duration"] == "6s");
    CHECK(before.dump() == config_document(settings).dump());
    settings.synchronous = 1;
    settings.heartbeat_interval = 400ms;
    CHECK(config_document(settings)["synchronous_mode"] == "quorum");
    CHECK(config_document(settings)["loop_wait"] == 0.4);
}

TEST_CASE("patroni: the history has each timeline that was left") {
    cluster_state s = state_of(0);
    s.timelines = {
        {1, 0, {}, {1, 1}, false}, {3, 1, lsn{100}, {2, 2}, false}, {5, 3, lsn{200}, {3, 9}, true}};
    const json told = history_document(s, {{3, "2026-07-01T12:00:00.000000+00:00"}});
    CHECK(told == json::parse(R"([
      [1, 100, "no recovery target specified", "2026-07-01T12:00:00.000000+00:00", "n2"],
      [3, 200, "restored to a point in time", null, null]])"));
    CHECK(history_document(state_of(0), {}) == json::array());
}

TEST_CASE("patroni: when a timeline began is told by the event") {
    schema::event_row e;
    e.event = "promoted";
    e.evidence = schema::evidence_json({{"timeline", "12"}});
    CHECK(promoted_timeline(e) == 12);
    e.event = "promote";
    CHECK(promoted_timeline(e) == 0);
    e.event = "promoted";
    for (const char* other : {"", "{}", "[]", R"({"timeline": 12})", R"({"timeline": "x"})", "{"}) {
        INFO(other);
        e.evidence = other;
        CHECK(promoted_timeline(e) == 0);
    }
}

TEST_CASE("patroni: commits wait for each standby, or for some of them") {
    CHECK(sync_part_of(state_of(0), 2) == sync_part::none);
    CHECK(sync_part_of(state_of(1), 2) == sync_part::each);
    CHECK(sync_part_of(state_of(2), 2) == sync_part::quorum);
    CHECK(sync_part_of(state_of(2), 1) == sync_part::none);
    CHECK(sync_part_of(state_of(2), 4) == sync_part::none);
    CHECK(sync_part_of(state_of(3), 2) == sync_part::none);
}

TEST_CASE("patroni: what Patroni's users look for is beside what cluster show prints") {
    api::cluster_report shown{{"main", "n1"}};
    using enum member_role;
    shown.nodes = {{.id = 1,
                    .name = "n1",
                    .role = primary,
                    .state = "running",
                    .streaming = false,
                    .timeline = 2,
                    .lag_bytes = 0,
                    .conninfo = "host=10.0.0.1 port=5433"},
                   {.id = 2,
                    .name = "n2",
                    .role = standby,
                    .state = "running",
                    .streaming = true,
                    .timeline = 2,
                    .conninfo = "host=10.0.0.2"},
                   {.id = 3, .name = "w", .role = witness, .state = "running"}};
    const json document = cluster_document(shown, state_of(0));
    CHECK(document["nodes"] == api::encode(shown.nodes));
    CHECK(document["scope"] == "main");
    REQUIRE(document["members"].size() == 2);
    CHECK(document["members"][0] == json{{"name", "n1"},
                                         {"role", "leader"},
                                         {"state", "running"},
                                         {"timeline", 2},
                                         {"host", "10.0.0.1"},
                                         {"port", 5433}});
    CHECK(document["members"][1]["state"] == "streaming");
    CHECK(document["members"][1]["port"] == 5432);
    CHECK(document["members"][1]["lag"] == "unknown");
    CHECK(document["members"][1]["role"] == "replica");
    CHECK_FALSE(document.contains("scheduled_switchover"));
    CHECK(cluster_document(shown, state_of(1))["members"][1]["role"] == "sync_standby");
    cluster_state planned = state_of(2);
    planned.planned = planned_switchover{.id = 1, .from = 1, .to = 2, .at = noon};
    const json later = cluster_document(shown, planned);
    CHECK(later["members"][0]["role"] == "leader");
    CHECK(later["members"][1]["role"] == "quorum_standby");
    CHECK(later["scheduled_switchover"] ==
          json{{"at", "2026-07-01T12:00:00.000000Z"}, {"from", "n1"}, {"to", "n2"}});
}
