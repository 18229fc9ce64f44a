#include "operations/switchover/switchover_checks.hpp"

#include "api/codec.hpp"
#include "catch.hpp"

using namespace repld;
using check_verdict = finding::verdict;

namespace {

cluster_state three_nodes() {
    cluster_state s;
    s.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}, {3, 33, "m", "n3"}};
    s.voters = {1, 2, 3};
    s.leader = 1;
    return s;
}

json server() {
    return {{"limits",
             {{"max_connections", 100},
              {"max_worker_processes", 8},
              {"max_wal_senders", 10},
              {"max_prepared_transactions", 0},
              {"max_locks_per_transaction", 64},
              {"max_replication_slots", 10}}},
            {"archive_mode", "on"},
            {"archive_ready", 0},
            {"wal_log_hints", true},
            {"free_bytes", 20e9},
            {"slots", json::array({{{"name", "repld_2"}, {"type", "physical"}}})}};
}

struct switchover_fixture {
    cluster_state state = three_nodes();
    switchover_view view;
    std::map<node_id, json> facts;  // as on the wire
    switchover_fixture() {
        view.state = &state;
        view.from = 1;
        view.to = 2;
        view.from_writable = view.to_reachable = view.to_streaming = true;
        view.voters_reached = 3;
        facts = {{1, server()}, {2, server()}, {3, server()}};
    }
    std::vector<finding> all() {
        view.facts.clear();
        for (const auto& [id, body] : facts) view.facts[id] = *api::decode<api::server_facts>(body);
        return check_switchover(view);
    }
    check_verdict of(const std::string& check) {
        for (const finding& f : all())
            if (f.check.name() == check) return f.is;
        FAIL("no check \"" + check + "\"");
        return check_verdict::good;
    }
};

}  // namespace

TEST_CASE("a switchover that nothing speaks against: every check is made, and good") {
    switchover_fixture f;
    const auto all = f.all();
    CHECK(all.size() >= 14);
    for (const finding& one : all) {
        INFO(one.check.name() << ": " << one.text);
        CHECK(one.is == check_verdict::good);
        CHECK_FALSE(one.text.empty());
    }
}

TEST_CASE("what the cluster is in refuses a switchover") {
    switchover_fixture f;
    f.state.paused = pause_note{"ann", "", {}};
    CHECK(f.of("pause") == check_verdict::refused);
    f.state.switchover = switchover_plan{7, 1, 3, switchover_plan::phase::stopping};
    CHECK(f.of("operation") == check_verdict::refused);
    f.view.from_writable = false;
    CHECK(f.of("primary") == check_verdict::refused);
    f.view.voters_reached = 1;
    CHECK(f.of("quorum") == check_verdict::refused);
}

TEST_CASE("a target that cannot take over is refused, with the reason") {
    switchover_fixture f;
    f.state.members[1].priority = 0;
    CHECK(f.of("priority") == check_verdict::refused);
    f.view.to_streaming = false;
    CHECK(f.of("streaming") == check_verdict::refused);
    f.view.to_streaming = true;
    f.view.lag_bytes = f.state.settings.max_lag_bytes + 1;
    CHECK(f.of("streaming") == check_verdict::refused);
    f.state.sync = synchronous_set{{1}, 1, {}, true};
    CHECK(f.of("synchronous") == check_verdict::refused);
    f.state.sync = synchronous_set{{1, 3}, 1, {}};
    CHECK(f.of("synchronous") == check_verdict::good);
    f.state.members[1].no_sync = true;
    CHECK(f.of("synchronous") == check_verdict::refused);
    f.view.to_reachable = false;
    CHECK(f.of("target") == check_verdict::refused);
    f.view.to_reachable = true;
    f.view.to = 1;
    CHECK(f.of("target") == check_verdict::refused);
    f.view.to = 9;
    CHECK(f.of("target") == check_verdict::refused);
    f.view.to = 3;
    f.state.members[2].role = node_role::witness;
    CHECK(f.of("target") == check_verdict::refused);
}

TEST_CASE("a primary that could not be asked for its standbys does not call the target cut off") {
    switchover_fixture f;
    f.view.standbys_known = f.view.to_streaming = false;
    for (const finding& one : f.all())
        if (one.check.name() == "streaming") {
            CHECK(one.is == check_verdict::refused);
            CHECK(one.text.find("could not ask") != std::string::npos);
        }
}

TEST_CASE("right after the start of the primary's daemon its standby may come back in a moment") {
    constexpr duration just_begun = std::chrono::seconds(1);
    switchover_fixture f;
    CHECK_FALSE(may_come_back(f.view, just_begun));  // it is there already
    f.view.to_streaming = false;
    CHECK(may_come_back(f.view, just_begun));
    CHECK_FALSE(may_come_back(f.view, std::chrono::minutes(1)));
    f.view.to_streaming = true;
    f.view.to_reachable = false;
    CHECK(may_come_back(f.view, just_begun));
    f.view.to_reachable = true;
    f.view.from_writable = false;
    CHECK(may_come_back(f.view, just_begun));
    f.view.from_writable = true;
    f.view.voters_reached = 1;
    CHECK(may_come_back(f.view, just_begun));
    f.view.voters_reached = 2;
    CHECK_FALSE(may_come_back(f.view, just_begun));
    f.view.lag_bytes = f.state.settings.max_lag_bytes + 1;  // it has not told its position yet
    CHECK(may_come_back(f.view, just_begun));
    f.view.lag_bytes = 0;
    f.state.sync = synchronous_set{{1, 3}, 1, {}};  // the switchover adds it to the set
    CHECK_FALSE(may_come_back(f.view, just_begun));
}

TEST_CASE("a target whose server is being started is waited for, however long that takes") {
    switchover_fixture f;
    f.view.to_streaming = false;
    f.view.to_started_for = duration::zero();
    CHECK(may_come_back(f.view, std::chrono::minutes(1)));
    f.view.to_started_for = std::chrono::seconds(9);  // it runs, and connects to the primary
    CHECK(may_come_back(f.view, std::chrono::minutes(1)));
    f.view.to_started_for = std::chrono::seconds(10);
    CHECK_FALSE(may_come_back(f.view, std::chrono::minutes(1)));
}

TEST_CASE("nobody waits for a target that cannot take over anyway") {
    constexpr duration just_begun = std::chrono::seconds(1);
    switchover_fixture f;
    f.view.to_streaming = false;
    f.state.members[1].priority = 0;
    CHECK_FALSE(may_come_back(f.view, just_begun));
    f.state.members[1].priority = 100;
    f.state.members[1].upstream = 3;  // it streams from another standby, as the owner wishes
    CHECK_FALSE(may_come_back(f.view, just_begun));
    f.state.members[1].upstream = 0;
    CHECK(may_come_back(f.view, just_begun));
    f.state.paused = pause_note{"ann", "", {}};
    CHECK_FALSE(may_come_back(f.view, just_begun));
    f.state.paused.reset();
    f.view.to = 9;
    CHECK_FALSE(may_come_back(f.view, just_begun));
}

TEST_CASE("what a stop would end or wait for is blocked or told") {
    switchover_fixture f;
    f.view.file_errors = {{"errors in pg_hba.conf: line 3", "Correct them."}};
    CHECK(f.of("files") == check_verdict::blocked);
    json& primary = f.facts[1];
    primary["backups"] = 1;
    CHECK(f.of("backups") == check_verdict::blocked);
    primary["archive_ready"] = 40;
    CHECK(f.of("archiver") == check_verdict::blocked);
    primary["archive_ready"] = 1;
    CHECK(f.of("archiver") == check_verdict::good);
    primary["archive_failing"] = true;
    CHECK(f.of("archiver") == check_verdict::blocked);
    primary["archive_failed_wal"] = "00000002.history";
    CHECK(f.of("archiver") == check_verdict::warning);
    primary["archive_ready"] = 2;
    CHECK(f.of("archiver") == check_verdict::blocked);
    primary["archive_ready"] = 1;
    primary["archive_path"] = {{"answer", "no"}, {"text", "archiving has stopped"}};
    CHECK(f.of("archiver") == check_verdict::blocked);
    primary["archive_mode"] = "off";
    CHECK(f.of("archiver") == check_verdict::good);
    primary["long_transactions"] = 2;
    CHECK(f.of("transactions") == check_verdict::warning);
    primary["prepared"] = 1;
    CHECK(f.of("prepared transactions") == check_verdict::warning);
    primary["slots"].push_back({{"name", "mine"}, {"type", "physical"}});
    CHECK(f.of("slots") == check_verdict::warning);
    primary["slots"].push_back({{"name", "consumer"}, {"type", "logical"}});
    CHECK(f.of("slots") == check_verdict::blocked);
    json& copy = f.facts[2]["slots"].emplace_back(
        json{{"name", "consumer"}, {"type", "logical"}, {"synced", false}});
    CHECK(f.of("slots") == check_verdict::blocked);
    copy["synced"] = true;
    CHECK(f.of("slots") == check_verdict::warning);  // "mine" is still there
    primary["slots"].erase(primary["slots"].size() - 2);
    CHECK(f.of("slots") == check_verdict::good);
    copy["stranded"] = true;
    CHECK(f.of("slots") == check_verdict::warning);
    copy["status"] = "lost";
    CHECK(f.of("slots") == check_verdict::blocked);
    primary["wal_log_hints"] = false;
    CHECK(f.of("rewind") == check_verdict::warning);
}

TEST_CASE("what the new primary would lack") {
    switchover_fixture f;
    json& target = f.facts[2];
    target["free_bytes"] = 1e6;
    CHECK(f.of("disk") == check_verdict::refused);
    target["free_bytes"] = 2e8;
    CHECK(f.of("disk") == check_verdict::warning);
    target["replay_paused"] = true;
    CHECK(f.of("replay") == check_verdict::refused);
    // Others with less than the new primary has would not start as its standbys.
    target["limits"]["max_connections"] = 200;
    CHECK(f.of("settings") == check_verdict::blocked);
    target["limits"]["max_connections"] = 50;
    CHECK(f.of("settings") == check_verdict::warning);
    target["limits"]["max_replication_slots"] = 2;
    CHECK(f.of("standbys") == check_verdict::warning);
    target["limits"]["max_wal_senders"] = 1;
    CHECK(f.of("standbys") == check_verdict::refused);
    f.view.to_refuses = "connection refused";
    CHECK(f.of("connections") == check_verdict::blocked);
    f.facts.erase(2);
    CHECK(f.of("standby") == check_verdict::refused);
}

TEST_CASE("the old primary's limits count as they will be after its restart") {
    switchover_fixture f;
    f.facts[1]["next_start"]["max_connections"] = "1";
    CHECK(f.of("settings") == check_verdict::good);
    for (const node_id id : {2U, 3U}) f.facts[id]["limits"]["max_connections"] = 200;
    CHECK(f.of("settings") == check_verdict::blocked);
    f.facts[1]["next_start"]["max_connections"] = "200";
    CHECK(f.of("settings") == check_verdict::good);
    f.facts[3] = f.facts[1];
    CHECK(f.of("settings") == check_verdict::blocked);
}

TEST_CASE("a primary that does not answer blocks with its reason, and is compared with nobody") {
    switchover_fixture f;
    f.facts[1] = {{"failure", "FATAL: no pg_hba.conf entry"}, {"hint", "Add a line."}};
    f.facts[3] = {{"failure", "no answer"}};
    CHECK(f.of("settings") == check_verdict::good);
    bool told = false;
    for (const finding& one : f.all())
        told = told || (one.is == check_verdict::blocked && one.hint.starts_with("Add a line.") &&
                        one.text.find("no pg_hba.conf entry") != std::string::npos);
    CHECK(told);
}

TEST_CASE("sessions that hold the replay of the next primary up are named") {
    switchover_fixture f;
    f.facts[2]["replay_held_by"] = json::array();
    f.facts[2]["replay_held_by"].push_back("process 47 (\"report\", for 35 s)");
    CHECK(f.of("sessions there") == check_verdict::warning);
    CHECK(f.of("replay") == check_verdict::good);
}

TEST_CASE("a backlog of the next primary is waited for, and blocks if waiting does not help") {
    switchover_fixture f;
    json& target = f.facts[2];
    CHECK_FALSE(should_catch_up(*api::decode<api::server_facts>(target)));
    target["replay_bytes_behind"] = 1e9;
    CHECK(should_catch_up(*api::decode<api::server_facts>(target)));
    CHECK(f.of("replay") == check_verdict::warning);
    f.view.replay_obstacle = "it is not catching up";
    CHECK(f.of("replay") == check_verdict::blocked);
    f.view.replay_obstacle.clear();
    target["apply_delay_ms"] = 3600000;
    CHECK_FALSE(should_catch_up(*api::decode<api::server_facts>(target)));
    CHECK(f.of("replay") == check_verdict::blocked);
}
