#include "report/doctor/connections.hpp"

#include <set>

#include "api/codec.hpp"
#include "catch.hpp"

using namespace repld;

namespace {

using reach = api::node_connections;

cluster_state two_and_witness() {
    cluster_state s;
    s.cluster = "main";
    s.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}, {9, 99, "m", "w", node_role::witness}};
    return s;
}

reach reaches(node_id to, bool link = true, bool sql = true) {
    reach r;
    r.to = to;
    r.probes["link"] = {link, link ? "" : "connection refused"};
    r.probes["sql"] = {sql, sql ? "" : "no pg_hba.conf entry"};
    return r;
}

// The answers of the three nodes when all is well. Node 9 needs no server.
struct matrix_fixture {
    cluster_state state = two_and_witness();
    matrix_view view;
    matrix_fixture() {
        view.state = &state;
        view.self = 1;
        reach self1{1, {{"sql", {true, ""}}}};
        reach self2{2, {{"sql", {true, ""}}}};
        reach linked1{1, {{"link", {true, ""}}}};
        reach linked2{2, {{"link", {true, ""}}}};
        reach witness{9, {{"link", {true, ""}}}};
        view.reports[1] = {1, {self1, reaches(2), witness}};
        view.reports[2] = {1, {reaches(1), self2, witness}};
        view.reports[9] = {1, {linked1, linked2, reach{9, {}}}};
    }
    [[nodiscard]] std::string between(node_id from, node_id to) const {
        const json body = api::encode(build_matrix(view));
        for (const json& pair : body["connections"])
            if (pair["from"] == from && pair["to"] == to) return pair["state"];
        return "no such pair";
    }
};

}  // namespace

TEST_CASE("a matrix has every pair of members, and nothing is wrong where all ways work") {
    matrix_fixture f;
    const auto m = build_matrix(f.view);
    const json body = api::encode(m);
    CHECK(all_connected(m));
    CHECK(body["connections"].size() == 9);
    for (const json& pair : body["connections"]) CHECK(pair["state"] == "ok");
    CHECK(body["source"] == "n1");
}

TEST_CASE("one way that does not work makes the pair failed, in its direction only") {
    for (const bool link : {true, false}) {
        matrix_fixture f;
        f.view.reports[2].connections[0] = reaches(1, link, !link);
        CHECK_FALSE(all_connected(build_matrix(f.view)));
        CHECK(f.between(2, 1) == "failed");
        CHECK(f.between(1, 2) == "ok");
    }
}

TEST_CASE("of a node that tells nothing, nothing is known but how others reach it") {
    matrix_fixture f;
    f.view.reports.erase(2);
    f.view.failures[2] = "no answer";
    f.view.reports[1].connections[1] = reaches(2, false, true);
    const auto m = build_matrix(f.view);
    const json body = api::encode(m);
    CHECK_FALSE(all_connected(m));
    CHECK(f.between(2, 1) == "unknown");
    CHECK(f.between(2, 2) == "unknown");
    CHECK(f.between(1, 2) == "failed");
    CHECK(f.between(9, 2) == "ok");
    CHECK(body["nodes"][1]["failure"] == "no answer");
    CHECK(body["nodes"][1]["told"] == false);
}

TEST_CASE("a pair of which a node has said nothing is unknown, and that is a problem") {
    matrix_fixture f;
    f.view.reports[2].connections.erase(f.view.reports[2].connections.begin());
    CHECK(f.between(2, 1) == "unknown");
    CHECK_FALSE(all_connected(build_matrix(f.view)));
    f.view.reports[2].connections.insert(f.view.reports[2].connections.begin(), reach{1, {}});
    CHECK(f.between(2, 1) == "unknown");
}

TEST_CASE("who passed a node's words on is told") {
    matrix_fixture f;
    f.view.reports[9].through = 2;
    const json nodes = api::encode(build_matrix(f.view))["nodes"];
    CHECK(nodes[2]["through"] == "n2");
    CHECK(nodes[1]["through"].is_null());
}

TEST_CASE("what a node tells of its connections comes back as it was; anything else is refused") {
    const reach r = reaches(2, true, false);
    const auto back = api::decode<reach>(api::encode(r));
    REQUIRE(back);
    CHECK(back->to == 2);
    CHECK(back->probes.at("link").ok);
    CHECK(back->probes.at("sql").failure == "no pg_hba.conf entry");
    CHECK_FALSE(api::decode<reach>(json()));
    CHECK_FALSE(api::decode<reach>(json::array()));
    CHECK_FALSE(api::decode<reach>({{"to", "2"}, {"ways", json::object()}}));
    CHECK_FALSE(api::decode<reach>({{"to", 2U}}));
    CHECK_FALSE(api::decode<reach>({{"to", 2U}, {"ways", {{"sql", 7}}}}));
    CHECK_FALSE(api::decode<reach>({{"to", 2U}, {"ways", {{"link", {{"ok", 1}}}}}}));
}

TEST_CASE("of many nodes that try each other no two begin with the same one at a time") {
    constexpr std::size_t members = 30;
    for (std::size_t to = 0; to < members; ++to) {
        std::set<duration> begins;
        for (std::size_t from = 0; from < members; ++from)
            begins.insert(probe_delay(from, to, members));
        CHECK(begins.size() == members);
    }
}

TEST_CASE("a node tries its own server at once, and the last of many soon") {
    for (const std::size_t members : {1U, 3U, 30U, 200U})
        for (std::size_t from = 0; from < members; ++from) {
            CHECK(probe_delay(from, from, members) == duration::zero());
            const std::size_t last = (from + members - 1) % members;
            CHECK(probe_delay(from, last, members) <= probe_spread_max);
        }
}
