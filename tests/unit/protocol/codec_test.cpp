#include <random>

#include "catch.hpp"
#include "protocol/message_codec.hpp"
#include "protocol/state_codec.hpp"

using namespace repld;

namespace {

cluster_state sample_state() {
    cluster_state s;
    s.cluster = "main";
    s.system_identifier = 18446744073709551615ULL;
    s.version = 7;
    s.leader = 2;
    s.members = {{1, 111, "m1", "n1", node_role::data, "10.0.0.1:7432", "host=10.0.0.1", "a", 100},
                 {2, 222, "m2", "n2", node_role::data, "10.0.0.2:7432", "host=10.0.0.2", "b", 0},
                 {9, 999, "m9", "w", node_role::witness, "10.0.0.9:7432", "", "default", 100}};
    s.voters = {1, 2, 9};
    s.next_voters = voter_set{1, 2};
    s.settings.lease_duration = std::chrono::milliseconds(1500);
    s.settings.heartbeat_interval = std::chrono::milliseconds(300);
    s.settings.failover_limit.count = 0;
    s.settings.rejoin = rejoin_policy::clone;
    s.timelines = {{1, 0, lsn{}, {1, 1}}, {3, 1, lsn{0x3000148}, {4, 2}}};
    s.members[1].votes = voter_choice::never;
    s.members[1].leaving = true;
    s.members[1].upstream = 1;
    s.sync = synchronous_set{{1, 2}, 2, {{2, 77}}};
    s.paused = pause_note{"ann", "maintenance", std::chrono::minutes(5), 7};
    s.switchover = switchover_plan{99, 1, 2, switchover_plan::phase::stopping};
    s.upgraded = upgraded_data{42, 17, 3, "/usr/pgsql-17/bin"};
    s.planned = planned_switchover{98, 1, 2, std::chrono::hours(500000), {}, true, "ann@n1"};
    return s;
}

durable_state sample_durable() {
    durable_state d;
    d.id = 2;
    d.identity = 0xFFFFFFFFFFFFFFFFULL;
    d.machine_id = "abc";
    d.cluster = "main";
    d.system_identifier = 42;
    d.boot = 3;
    d.generation = 77;
    d.own_term = 4;
    d.promise = {{4, 2}, 12345, 678};
    d.accepted = accepted_value{{4, 2}, sample_state()};
    d.floor = {3, 1};
    d.grant_max = std::chrono::seconds(6);
    d.closed = {{1, 3}, {2, 2}};
    d.peers[1] = {111, 5, 1234, 99};
    d.starts = {{1, 11, 5}, {2, 22, 70}};
    d.start = 33;
    d.went_back = true;
    d.voided = 4321;
    d.data_unsure = true;
    d.rejoining = true;
    d.pause_committed = 12;
    d.written = {{4, 2}, {5, lsn{600}}};
    return d;
}

const envelope sample_from{2, "main", 42, 222, 3, 77, 5555, 9, 2, 6666};

// As the next version of the program writes it: a field more in every object. But for settings: one
// that is not known must not be ignored, so a new one takes a new version of the peer protocol.
nlohmann::json of_the_next_version(nlohmann::json body) {
    for (auto& [key, part] : body.items())
        if (part.is_structured() && key != "settings") part = of_the_next_version(part);
    if (body.is_object()) body["a_later_field"] = nlohmann::json::array({1, "x"});
    return body;
}

// The message within the body that is sent.
nlohmann::json encoded(const envelope& from, const message& m) {
    return nlohmann::json::parse(protocol::encode_message(from, m)).front();
}

template <class M>
void round_trip(const M& m) {
    const auto wire = encoded(sample_from, m);
    const auto back = protocol::decode_message(nlohmann::json::parse(wire.dump()));
    REQUIRE(back.has_value());
    // Encoded again it must be the same text: every field came through.
    CHECK(encoded(back->from, back->body) == wire);
    CHECK(std::holds_alternative<M>(back->body));
    const auto later = protocol::decode_message(of_the_next_version(wire));
    REQUIRE(later.has_value());
    CHECK(encoded(later->from, later->body) == wire);
    // Every field is asked for: taking any one away is noticed.
    for (const auto& [key, value] : wire.items()) {
        if (key == "accepted" || key == "position" || key == "settled" || key == "newer" ||
            key == "origin" || key == "shown")
            continue;  // optional in some messages
        if (key == "unsure" || key == "end" || key == "written" || key == "cannot_follow" ||
            key == "wants_few_rounds" || key == "why" || key == "replay_ms")
            continue;  // not in earlier ones
        auto less = wire;
        less.erase(key);
        CHECK_FALSE(protocol::decode_message(less).has_value());
    }
    for (const auto& [key, value] : wire.items()) {
        auto wrong = wire;
        wrong[key] = nlohmann::json::object({{"x", 1}});
        CHECK_FALSE(protocol::decode_message(wrong).has_value());
    }
}

}  // namespace

TEST_CASE("the cluster state comes back as it was") {
    const auto state = sample_state();
    std::string text;
    protocol::append_json(text, state);
    CHECK(protocol::read_cluster_state(nlohmann::json::parse(text)) == state);
}

TEST_CASE("the durable state comes back as it was") {
    const auto state = sample_durable();
    const auto back = protocol::decode_durable(protocol::encode_durable(state));
    REQUIRE(back.has_value());
    CHECK(*back == state);
    durable_state fresh;
    fresh.id = 1;
    const auto fresh_back = protocol::decode_durable(protocol::encode_durable(fresh));
    REQUIRE(fresh_back.has_value());
    CHECK(*fresh_back == fresh);
}

TEST_CASE("a durable state that is not whole is corrupt, and says where") {
    auto body = nlohmann::json::parse(protocol::encode_durable(sample_durable()));
    body["promise"]["to"] = {4};
    const auto bad = protocol::decode_durable(body.dump());
    REQUIRE_FALSE(bad.has_value());
    CHECK(bad.error().code == errc::corrupt);
    CHECK(bad.error().detail.find("\"to\"") != std::string::npos);
    for (const char* text : {"", "{", "[]", "null", "{\"format\":2}", "{\"format\":1}"})
        CHECK_FALSE(protocol::decode_durable(text).has_value());
}

TEST_CASE("settings that cannot keep a lease together are refused") {
    auto body = nlohmann::json::parse(protocol::encode_durable(sample_durable()));
    body["accepted"]["value"]["settings"]["heartbeat_interval"] = "1s";
    const auto bad = protocol::decode_durable(body.dump());
    REQUIRE_FALSE(bad.has_value());
    CHECK(bad.error().detail.find("\"heartbeat_interval\"") != std::string::npos);
}

TEST_CASE("no figure of a lease is longer than a lease may be") {
    auto durable = nlohmann::json::parse(protocol::encode_durable(sample_durable()));
    durable["grant_max_ns"] = INT64_MAX;
    CHECK_FALSE(protocol::decode_durable(durable.dump()).has_value());
    grant_answer grant;
    grant.figure = longest_lease;
    auto body = encoded(sample_from, grant);
    CHECK(protocol::decode_message(body).has_value());
    body["figure_ns"] = longest_lease.count() + 1;
    CHECK_FALSE(protocol::decode_message(body).has_value());
    body = encoded(sample_from, readmit_answer{});
    body["longest_lease_ns"] = INT64_MAX;
    CHECK_FALSE(protocol::decode_message(body).has_value());
}

TEST_CASE("numbers that do not fit are refused, not cut") {
    auto body = encoded(sample_from, heartbeat{{4, 2}, 1, 2, 3, 4, 5, {true, {1, lsn{5}}}});
    body["under"] = {4, 4294967296};
    CHECK_FALSE(protocol::decode_message(body).has_value());
    body["under"] = {-1, 2};
    CHECK_FALSE(protocol::decode_message(body).has_value());
    body["under"] = {4.5, 2};
    CHECK_FALSE(protocol::decode_message(body).has_value());
}

TEST_CASE("every message comes back as it was") {
    round_trip(prevote_request{1, {2, lsn{3}}, {3, 2}, 8});
    prevote_answer opinion{1,
                           true,
                           "because",
                           {3, 4},
                           wal_position{5, lsn{6}},
                           wal_position{3, lsn{4}},
                           {{1, lsn{2}}},
                           true,
                           true};
    opinion.lease_of = {2, 1};
    opinion.holder_silent = true;
    round_trip(opinion);
    opinion.unsure = true;
    opinion.written = {{2, 1}, {5, lsn{7}}};
    opinion.cannot_follow = {2, 4};
    opinion.replay_ms = 50000;
    round_trip(opinion);
    round_trip(prepare{{1, 2}, 3, {4, lsn{5}}, 6});
    promise_answer promise{{1, 2},
                           3,
                           true,
                           "r",
                           {4, 5},
                           accepted_value{{1, 2}, sample_state()},
                           wal_position{6, lsn{7}}};
    round_trip(promise);
    promise.unsure = true;
    round_trip(promise);
    round_trip(accept{{1, 2}, 3, 4, 5, sample_state(), {true, {1, lsn{2}}}});
    round_trip(heartbeat{{1, 2}, 3, 4, 5, 6, 7, {false, {}}});
    round_trip(grant_answer{{1, 2}, 3, true, "x", std::chrono::seconds(2), {1, 2}, {1, 2}, 8, 2});
    round_trip(
        grant_answer{{1, 2}, 3, true, "", std::chrono::seconds(2), {1, 2}, {1, 2}, 8, 2, 0, true});
    grant_answer of_standby;
    of_standby.replay_ms = 50000;
    of_standby.position = wal_position{2, lsn{0x3000148}};
    round_trip(of_standby);
    round_trip(release{{5, 1}, 3, {}});
    round_trip(release{{5, 1}, 0, wal_position{2, lsn{0x3000148}}, "the postmaster died"});
    round_trip(fenced{{5, 1}, true});
    round_trip(handover_question{7, {2, lsn{3}}});
    round_trip(postmaster_lost{{7, 2}});
    round_trip(handover_answer{7, false, "because", std::nullopt});
    round_trip(readmit_request{7});
    round_trip(readmit_answer{1, 2, 3, {4, 5}, std::chrono::seconds(6)});
    round_trip(upstream_question{});
    round_trip(upstream_answer{{{4, 5}, 6}, false, "because"});
    round_trip(heartbeat{{1, 2}, 3, 4, 5, 6, 7, {true, {1, lsn{2}}, true}});
}

TEST_CASE("what an earlier version wrote is read: no wish for an upstream") {
    auto body = nlohmann::json::parse(protocol::encode_durable(sample_durable()));
    for (auto& m : body["accepted"]["value"]["members"]) m.erase("upstream");
    const auto read = protocol::decode_durable(body.dump());
    REQUIRE(read.has_value());
    cluster_state expected = sample_state();
    expected.members[1].upstream = 0;
    CHECK(read->accepted->value == expected);
}

TEST_CASE("a text is the same JSON whatever its characters are") {
    cluster_state state = sample_state();
    state.cluster = "a \"quoted\" \\ name\n\x7f of \u00fc";
    std::string text;
    protocol::append_json(text, state);
    CHECK(protocol::read_cluster_state(nlohmann::json::parse(text)) == state);
    state.cluster = "bad \xff byte";
    text.clear();
    protocol::append_json(text, state);
    CHECK(nlohmann::json::parse(text)["cluster"] == "bad \xEF\xBF\xBD byte");
}
