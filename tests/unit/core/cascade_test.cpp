// R27 among several nodes: standbys that stream from standbys, while members die, return and lead.
// The simulator notices loops and upstreams that may follow an earlier leader.
#include "catch.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

bool let_follow(script& w, node_id id, node_id upstream) {
    const auto request = w.ask(w.leader(), choose_upstream_of{id, upstream});
    return w.run_until([&] { return w.answer(request) != nullptr; }) &&
           w.answer(request)->has_value();
}

// Four data nodes and a witness; node 4 streams from node 3.
script_options four_and_a_witness(cluster_settings settings = {}) {
    script_options o;
    o.data = 4;
    o.witnesses = 1;
    o.settings = std::move(settings);
    return o;
}

void put_4_behind_3(script& w) {
    w.create_and_join_all();
    REQUIRE(let_follow(w, 4, 3));
    REQUIRE(w.run_until([&] { return w.streams_from(4, 3); }, 5s));
}

}  // namespace

TEST_CASE("a cascaded standby moves to the primary when its upstream dies, and back") {
    script w(four_and_a_witness());
    put_4_behind_3(w);
    const bool host_dies = GENERATE(true, false);
    const duration died = w.now();
    if (host_dies) {
        w.power_off(3);
    } else {
        w.at(3).arranged.fails_to_start = true;
        w.crash_postmaster(3);
    }
    CHECK(w.run_until([&] { return w.streams_from(4, 1); }, 20s));
    INFO(w.tell());
    CHECK(w.now() - died < 8s);
    w.run_for(10s);
    CHECK(w.streams_from(4, 1));
    w.at(3).arranged.fails_to_start = false;
    if (host_dies) w.power_on(3);
    CHECK(w.run_until([&] { return w.streams_from(3, 1) && w.streams_from(4, 3); }, 60s));
    CHECK(w.count_said("node_rejoin") == 0);
    CHECK_SAFE(w);
}

TEST_CASE("a cascaded standby stays with its upstream when the primary moves") {
    script w(four_and_a_witness());
    put_4_behind_3(w);
    w.clients_write = false;
    w.run_for(1s);
    w.tasks.clear();
    w.power_off(1);
    // Of equals the one with the lowest id is elected.
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 20s));
    CHECK(w.run_until([&] { return w.streams_from(3, 2) && w.streams_from(4, 3); }, 5s));
    for (const auto& [id, task] : w.tasks)
        if (const auto* follow = std::get_if<follow_upstream>(&task); follow && id == 4)
            CHECK(follow->upstream == 3);
    CHECK_SAFE(w);
}

TEST_CASE("a cascaded standby goes on when its upstream becomes the primary") {
    script w(four_and_a_witness());
    put_4_behind_3(w);
    const auto request = w.ask(1, switch_over{3, {}});
    REQUIRE(w.run_until([&] { return w.leader() == 3; }, 20s));
    REQUIRE(w.answer(request)->has_value());
    CHECK(w.run_until([&] { return w.all_stream(); }, 20s));
    CHECK_SAFE(w);
}

TEST_CASE("R27: WAL of a reign that the daemon hears of late is not rewound for the old leader") {
    script w(four_and_a_witness());
    put_4_behind_3(w);
    member second = w.member_of(2);
    second.priority = 0;
    w.ask(1, add_member{second});
    w.run_for(3200ms);  // between two heartbeats: the next one comes after the new interval
    // A lease that ends before 4 gives up a silent upstream.
    REQUIRE(w.set("heartbeat_interval", "200ms"));
    REQUIRE(w.set("lease_duration", "1s"));
    w.run_for(3s);
    // 1 is heard by 4 alone, which has granted its lease; the others elect 3.
    for (const node_id id : {2U, 3U, 5U}) w.cut(1, id);
    w.tasks.clear();
    REQUIRE(w.run_until([&] { return w.leader() == 3; }, 30s));
    w.run_for(10s);
    INFO(w.tell());
    CHECK(w.streams_from(4, 3));
    for (const auto& [id, task] : w.tasks)
        CHECK_FALSE((id == 4 && std::holds_alternative<rejoin_server>(task)));
    CHECK_SAFE(w);
}

TEST_CASE("R27: nobody is pointed at a standby that still follows an earlier leader") {
    const auto violated = [] {
        script w(four_and_a_witness());
        put_4_behind_3(w);
        w.run_for(3s);
        // 3 hears 4 alone; the others elect somebody else.
        for (const node_id id : {1U, 2U, 5U}) w.cut(3, id);
        w.power_off(1);
        w.run_until([&] { return w.leader() == 2 || w.leader() == 4; }, 30s);
        w.run_for(10s);
        return !w.violations.empty();
    };
    CHECK(holds_and_is_needed(rule::upstream_settled, violated));
}

TEST_CASE("R27: wishes that are exchanged make no loop, though a node hears of them late") {
    const auto violated = [] {
        script w(four_and_a_witness());
        put_4_behind_3(w);
        w.run_for(3s);
        // 4 goes on streaming from 3 and does not hear that it is to stop.
        w.route = [](node_id from, node_id to, const message&) {
            return to == 4 && from != 3 ? std::optional<duration>() : std::optional<duration>(1ms);
        };
        let_follow(w, 4, 0);
        let_follow(w, 3, 4);
        w.run_for(5s);
        const bool bad = !w.violations.empty();
        w.route = nullptr;
        if (!w.run_until([&] { return w.streams_from(4, 1) && w.streams_from(3, 4); }, 30s) &&
            in_force(rule::upstream_settled))
            FAIL(w.tell());
        return bad;
    };
    CHECK(holds_and_is_needed(rule::upstream_settled, violated));
}

TEST_CASE("a chain of three, and its middle is taken out") {
    script w(four_and_a_witness());
    put_4_behind_3(w);
    REQUIRE(let_follow(w, 3, 2));
    REQUIRE(w.run_until([&] { return w.streams_from(3, 2) && w.streams_from(4, 3); }, 10s));
    CHECK_FALSE(let_follow(w, 2, 4));
    w.run_for(3s);
    const auto request = w.ask(1, remove_member{3, false});
    REQUIRE(w.run_until([&] { return w.answer(request) != nullptr; }));
    REQUIRE(w.run_until([&] { return w.value(1).find(3) == nullptr; }, 20s));
    CHECK(w.value(1).find(4)->upstream == 0);
    CHECK(w.run_until([&] { return w.streams_from(4, 1); }, 10s));
    CHECK_SAFE(w);
}

TEST_CASE("synchronous mode: a cascaded standby helps while others lack, then goes back") {
    cluster_settings settings;
    settings.synchronous = 2;
    settings.degrade_delay = 4s;
    script w(four_and_a_witness(settings));
    w.create_and_join_all();
    const auto set_is = [&](const node_set& members) {
        return w.leader() == 1 && w.value(1).sync && w.value(1).sync->members == members;
    };
    REQUIRE(let_follow(w, 4, 3));
    // It leaves S by the three steps first, and only then the primary.
    CHECK(w.run_until([&] { return set_is({1, 2, 3}) && w.streams_from(4, 3); }, 20s));
    w.run_for(10s);
    CHECK(w.streams_from(4, 3));
    w.power_off(2);
    CHECK(w.run_until([&] { return w.streams_from(4, 1) && set_is({1, 3, 4}); }, 20s));
    w.run_for(10s);
    CHECK(w.streams_from(4, 1));
    w.power_on(2);
    CHECK(w.run_until([&] { return set_is({1, 2, 3}) && w.streams_from(4, 3); }, 60s));
    CHECK_SAFE(w);
}

TEST_CASE("R27: behind a standby that may never lead, one that may goes on to confirm commits") {
    script_options o;
    o.data = 3;
    // In S before it wishes for another upstream, or called back from there.
    const bool at_first = GENERATE(true, false);
    o.settings.synchronous = at_first ? 1 : 0;
    script w(o);
    w.create_and_join_all();
    member hub = w.member_of(2);
    hub.priority = 0;
    w.ask(1, add_member{hub});
    w.run_for(1s);
    REQUIRE(let_follow(w, 3, 2));
    w.run_for(5s);
    if (!at_first) {
        REQUIRE(w.streams_from(3, 2));
        REQUIRE(w.set("synchronous", "1"));
    }
    w.run_for(15s);
    w.power_off(1);
    INFO(w.tell());
    CHECK(w.run_until([&] { return w.leader() == 3; }, 30s));
    CHECK_SAFE(w);
}

TEST_CASE("R27: a member whose upstream went away while it was copied joins without it") {
    script_options o;
    o.data = 3;
    script w(o);
    w.create_and_join_all();
    member late = w.member_of(3);
    late.id = 7;
    late.name = "n7";
    late.identity += 1;
    late.address = "n7:7432";
    late.upstream = 77;
    const auto request = w.ask(1, add_member{late});
    REQUIRE(w.run_until([&] { return w.answer(request) != nullptr; }, 5s));
    REQUIRE(w.answer(request)->has_value());
    CHECK(w.core(1).state()->find(7)->upstream == 0);
}

// R37: position, then priority, then the old primary's location, then id.
TEST_CASE("of standbys with the same WAL the preferred one is elected") {
    struct preference {
        int priority_of_3;
        const char* location_of_2;
        const char* location_of_3;
        node_id expected;
    };
    const auto p =
        GENERATE(preference{100, "here", "here", 2}, preference{100, "there", "here", 3},
                 preference{100, "there", "there", 2}, preference{90, "there", "here", 2},
                 preference{110, "here", "there", 3});
    script w({3, 0, {}, GENERATE(1U, 2U, 3U)});
    w.create_and_join_all();
    const auto change = [&](node_id id, int priority, const char* location) {
        member m = w.member_of(id);
        m.priority = priority;
        m.location = location;
        const auto request = w.ask(1, add_member{m});
        REQUIRE(w.run_until([&] { return w.answer(request) != nullptr; }));
    };
    change(1, 100, "here");
    change(2, 100, p.location_of_2);
    change(3, p.priority_of_3, p.location_of_3);
    w.clients_write = false;
    w.run_for(2s);
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.leader() != 0; }, 20s));
    INFO(w.tell());
    CHECK(w.leader() == p.expected);
    CHECK_SAFE(w);
}
