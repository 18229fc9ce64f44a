// R41: a forced quorum starts a new era.
#include "catch.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

void force_on(script& w, node_id survivor, const node_set& lost) {
    REQUIRE(wait_for(w, w.ask(survivor, force_quorum{lost, {}, "ann"})).has_value());
    REQUIRE(w.run_until([&] { return w.at(survivor).pg.is == condition::primary; }, 20s));
}

// 2 is forced. Then 1 and 3 boot out of its reach, and elect among themselves three times.
void split_after_force(script& w) {
    w.create_and_join_all();
    w.run_for(2s);
    w.power_off(1);
    w.power_off(3);
    w.run_for(10s);
    force_on(w, 2, {1, 3});
    w.cut(2);
    w.power_on(1);
    w.power_on(3);
    for (int election = 0; election < 3; ++election) {
        REQUIRE(w.run_until([&] { return w.writable().size() == 2; }, 30s));
        w.run_for(3s);
        if (election < 2) w.crash_postmaster(w.value(1).leader);
        w.run_for(3s);
    }
    REQUIRE(w.core(1).durable().promise.to > w.core(2).durable().promise.to);
}

}  // namespace

TEST_CASE("R41: hosts declared lost yield to the new era, whatever their ballot") {
    script w({3, 0, {}, 1});
    split_after_force(w);
    for (const timeline_entry& stale : w.value(1).timelines)
        CHECK(stale.timeline != w.value(2).last_timeline());
    const wal_position kept = w.position(w.value(1).leader);
    w.heal();
    w.run_for(20s);
    INFO(w.tell());
    CHECK(w.writable() == std::vector<node_id>{2});
    CHECK(w.count_said("fence", 2) == 0);
    CHECK(w.position(w.value(1).leader) >= kept);
    CHECK(recommend(1, {{1, w.core(1).report()}}).what == remedy::step::join);
    CHECK(refused(wait_for(w, w.ask(1, force_quorum{})), "is not lost"));
    // They remember it when the new primary is out of reach again.
    w.cut(2);
    w.restart_daemon(1);
    w.restart_daemon(3);
    w.run_for(30s);
    CHECK(w.writable() == std::vector<node_id>{2});
}

TEST_CASE("R41 off: hosts declared lost keep or take the primary role") {
    const rule_off off(rule::eras);
    script w({3, 0, {}, 1});
    split_after_force(w);
    w.heal();
    w.run_for(20s);
    CHECK(w.writable() != std::vector<node_id>{2});
}

TEST_CASE("R41: where both sides were forced, both stop until an operator chooses") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    w.run_for(2s);
    w.power_off(3);
    w.cut(1, 2);
    w.run_for(15s);
    force_on(w, 1, {2, 3});
    force_on(w, 2, {1, 3});
    CHECK(w.value(1).last_timeline() != w.value(2).last_timeline());
    w.heal();
    w.run_for(30s);
    INFO(w.tell());
    CHECK(w.writable().empty());
    CHECK(refused(wait_for(w, w.ask(1, stand_for_election{true, true})), "both here and"));
    CHECK(recommend(1, {{1, w.core(1).report()}}).what == remedy::step::force_quorum);
    force_on(w, 1, {});
    w.run_for(20s);
    CHECK(w.writable() == std::vector<node_id>{1});
    CHECK(recommend(2, {{2, w.core(2).report()}}).what == remedy::step::join);
}

TEST_CASE("R41: a member that followed the old era is rewound only on request") {
    script w({4, 0, {}, 1});  // 4 has no vote, and is not declared lost
    w.create_and_join_all();
    w.run_for(2s);
    for (const node_id id : {1U, 3U, 4U}) w.power_off(id);
    w.run_for(10s);
    force_on(w, 2, {1, 3});
    w.cut(2);
    for (const node_id id : {1U, 3U, 4U}) w.power_on(id);
    REQUIRE(w.run_until([&] { return w.writable().size() == 2; }, 30s));
    w.run_for(10s);
    w.heal();
    w.run_for(30s);
    INFO(w.tell());
    REQUIRE(w.writable() == std::vector<node_id>{2});
    CHECK(w.core(4).view().leader == 2);
    CHECK(w.count_said("node_rejoin_started", 4) == 0);
    CHECK(w.core(4).view().state.find("replctl node rejoin") != std::string::npos);
    CHECK(wait_for(w, w.ask(4, rejoin_now{})).has_value());
    CHECK(w.run_until([&] { return w.streams_from(4, 2); }, 20s));
}
