#include "doctor/node_checks.hpp"

#include "catch.hpp"

using namespace repld;
using json = nlohmann::json;
using level = node_check::level;

namespace {

struct node_check_fixture {
    cluster_state state;
    node_check_view view;
    node_check_fixture() {
        state.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}};
        view.state = &state;
        view.self = 1;
        view.leader = 1;
        view.server_running = view.writable = true;
        view.facts = {{"limits", json::object()},
                      {"data_directory", "/srv/data"},
                      {"serves_configured_directory", true},
                      {"archive_mode", "on"},
                      {"archive_ready", 0},
                      {"senders", json::array({{{"name", "n2"}, {"state", "streaming"}}})},
                      {"slots", json::array({{{"name", "repld_2"}, {"active", true}}})}};
    }
    void as_standby() {
        view.self = 2;
        view.writable = false;
        view.streaming = true;
        view.upstream = 1;
        view.facts["in_recovery"] = true;
        view.facts["senders"] = json::array();
        view.facts["slots"] = json::array({{{"name", "repld_1"}, {"active", false}}});
    }
    level of(const std::string& check) {
        for (const node_check& c : check_node(view))
            if (c.check == check) return c.is;
        FAIL("no check \"" + check + "\"");
        return level::ok;
    }
    void all_good() {
        for (const node_check& c : check_node(view)) {
            INFO(c.check << ": " << c.text);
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
    f.view.warnings = json::array({{{"node", "n2"}, {"text", "could not rejoin"}},
                                   {{"node", "n1"}, {"text", "no guard"}, {"advisory", true}}});
    f.all_good();
    f.as_standby();
    CHECK(f.of("health") == level::critical);
}

TEST_CASE("node check: what is wrong with a primary") {
    node_check_fixture f;
    f.view.writable = false;
    CHECK(f.of("role") == level::critical);
    f.view.facts["senders"] = json::array();
    CHECK(f.of("downstream") == level::critical);
    f.view.facts["slots"][0]["active"] = false;
    CHECK(f.of("slots") == level::critical);
    f.view.facts["slots"] = json::array();
    CHECK(f.of("missing-slots") == level::critical);
    f.view.facts["archive_ready"] = 20;
    CHECK(f.of("archive-ready") == level::warning);
    f.view.facts["archive_ready"] = 200;
    CHECK(f.of("archive-ready") == level::critical);
    f.view.facts["serves_configured_directory"] = false;
    CHECK(f.of("data-directory-config") == level::critical);
    f.view.facts.erase("serves_configured_directory");
    CHECK(f.of("data-directory-config") == level::unknown);
    f.view.facts = json::object();
    CHECK(f.of("slots") == level::unknown);
    f.state.paused = pause_note{};
    CHECK(f.of("daemon") == level::warning);
    f.view.server_running = false;
    CHECK(f.of("role") == level::critical);
    f.view.leader = 0;
    CHECK(f.of("quorum") == level::critical);
}

TEST_CASE("node check: what is wrong with a standby") {
    node_check_fixture f;
    f.as_standby();
    f.view.lag_seconds = 400;
    CHECK(f.of("replication-lag") == level::warning);
    f.view.lag_seconds = 700;
    CHECK(f.of("replication-lag") == level::critical);
    f.view.streaming = false;
    CHECK(f.of("upstream") == level::critical);
    f.view.facts["in_recovery"] = false;
    CHECK(f.of("role") == level::critical);
    f.state.members.pop_back();
    CHECK(f.of("quorum") == level::critical);
}

TEST_CASE("node check: a standby that streams from a standby is in order, and so is the primary") {
    node_check_fixture f;
    f.state.leader = 1;
    f.state.members.push_back({3, 33, "m", "n3"});
    f.state.members.back().upstream = 2;
    f.view.facts["slots"].push_back({{"name", "repld_3"}, {"active", false}});
    f.all_good();
    f.as_standby();
    f.view.self = 3;
    f.view.upstream = f.view.agreed_upstream = 2;
    f.view.facts["slots"].push_back({{"name", "repld_2"}, {"active", false}});
    f.all_good();
    f.view.agreed_upstream = 1;
    CHECK(f.of("upstream") == level::critical);
}
