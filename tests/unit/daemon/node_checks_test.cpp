#include "report/doctor/doctor_checks.hpp"

#include "api/codec.hpp"
#include "catch.hpp"

using namespace repld;
using level = api::check_level;

namespace {

struct node_check_fixture {
    cluster_state state;
    node_check_view view;
    json facts;  // as on the wire
    node_check_fixture() {
        state.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}};
        view.state = &state;
        view.own.id = 1;
        view.leader = 1;
        view.own.state = "running";
        view.own.leads = view.own.writable = true;
        facts = {{"limits", json::object()},
                 {"data_directory", "/srv/data"},
                 {"serves_configured_directory", true},
                 {"archive_mode", "on"},
                 {"archive_ready", 0},
                 {"senders", json::array({{{"name", "n2"}, {"state", "streaming"}}})},
                 {"slots", json::array({{{"name", "repld_2"}, {"active", true}}})}};
    }
    void as_standby() {
        view.own.id = 2;
        view.own.writable = false;
        view.own.streaming = true;
        view.own.upstream = 1;
        facts["in_recovery"] = true;
        facts["senders"] = json::array();
        facts["slots"] = json::array({{{"name", "repld_1"}, {"active", false}}});
    }
    std::vector<api::node_check> run() {
        view.facts = *api::decode<api::server_facts>(facts);
        return check_node(view);
    }
    level of(const std::string& check) {
        for (const api::node_check& c : run())
            if (c.check.name() == check) return c.is;
        FAIL("no check \"" + check + "\"");
        return level::ok;
    }
    void all_good() {
        for (const api::node_check& c : run()) {
            INFO(c.check.name() << ": " << c.text);
            CHECK(c.is == level::ok);
        }
    }
};

}  // namespace

TEST_CASE("node check: a whole primary and a whole standby") {
    node_check_fixture f;
    f.all_good();
    f.as_standby();
    f.all_good();
}

TEST_CASE("node check: only this node's problems make its health critical") {
    node_check_fixture f;
    f.view.warnings = {{.text = "could not rejoin", .node = "n2"},
                       api::diagnose(severity_level::warning, "n1", cause_id::none, "no guard")};
    f.all_good();
    f.as_standby();
    CHECK(f.of("health") == level::critical);
}

TEST_CASE("node check: a standby that catches up is attached") {
    node_check_fixture f;
    f.facts["senders"][0]["state"] = "catchup";
    f.all_good();
}

TEST_CASE("node check: a standby that is away as intended is no fault of the primary") {
    node_check_fixture f;
    f.facts["senders"] = json::array();
    f.facts["slots"][0]["active"] = false;
    SECTION("planned work") {
        f.view.excused[2] = "it reboots";
    }
    SECTION("drained") {
        f.state.members[1].drained = true;
    }
    f.all_good();
}

TEST_CASE("node check: lag counts beyond the configured delay") {
    node_check_fixture f;
    f.as_standby();
    f.view.own.replay_delay_seconds = 3600;
    f.view.own.lag_seconds = 3700;
    f.all_good();
    f.view.own.lag_seconds = 4300;
    CHECK(f.of("replication-lag") == level::critical);
    f.view.own.replay_held = true;
    f.all_good();
}

TEST_CASE("node check: what is wrong with a primary") {
    node_check_fixture f;
    f.view.own.writable = false;
    CHECK(f.of("role") == level::critical);
    f.facts["senders"] = json::array();
    CHECK(f.of("downstream") == level::critical);
    f.facts["slots"][0]["active"] = false;
    CHECK(f.of("slots") == level::critical);
    f.facts["slots"] = json::array();
    CHECK(f.of("missing-slots") == level::critical);
    f.facts["archive_ready"] = 20;
    CHECK(f.of("archive-ready") == level::warning);
    f.facts["archive_ready"] = 200;
    CHECK(f.of("archive-ready") == level::critical);
    f.facts["serves_configured_directory"] = false;
    CHECK(f.of("data-directory-config") == level::critical);
    f.facts.erase("serves_configured_directory");
    CHECK(f.of("data-directory-config") == level::unknown);
    f.facts = json::object();
    CHECK(f.of("slots") == level::unknown);
    f.state.paused = pause_note{};
    CHECK(f.of("daemon") == level::warning);
    f.view.own.state = "stopped";
    CHECK(f.of("role") == level::critical);
    f.view.leader = 0;
    CHECK(f.of("quorum") == level::critical);
}

TEST_CASE("node check: what is wrong with a standby") {
    node_check_fixture f;
    f.as_standby();
    f.view.own.lag_seconds = 400;
    CHECK(f.of("replication-lag") == level::warning);
    f.view.own.lag_seconds = 700;
    CHECK(f.of("replication-lag") == level::critical);
    f.view.own.streaming = false;
    CHECK(f.of("upstream") == level::critical);
    f.facts["in_recovery"] = false;
    CHECK(f.of("role") == level::critical);
    f.state.members.pop_back();
    CHECK(f.of("quorum") == level::critical);
}

TEST_CASE("node check: a standby that streams from a standby is in order, and so is the primary") {
    node_check_fixture f;
    f.state.leader = 1;
    f.state.members.push_back({3, 33, "m", "n3"});
    f.state.members.back().upstream = 2;
    f.facts["slots"].push_back({{"name", "repld_3"}, {"active", false}});
    f.all_good();
    f.as_standby();
    f.view.own.id = 3;
    f.view.own.upstream = f.view.assigned_upstream = 2;
    f.facts["slots"].push_back({{"name", "repld_2"}, {"active", false}});
    f.all_good();
    f.view.assigned_upstream = 1;
    CHECK(f.of("upstream") == level::critical);
}
