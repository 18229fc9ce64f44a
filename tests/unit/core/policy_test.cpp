// A person's rules for failovers: manual, limits, priorities, lag, crash policy.
#include "catch.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

TEST_CASE("failover = manual: nobody else leads; the old leader may") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("failover", "manual"));
    w.run_for(3s);
    w.power_off(1);
    w.run_for(60s);
    CHECK(w.leader() == 0);
    CHECK(w.count_said("not_a_candidate") >= 2);
    w.power_on(1);
    CHECK(w.run_until([&] { return w.leader() == 1; }, 30s));
    CHECK_SAFE(w);
}

TEST_CASE("failover_limit: the next failover waits until the window has passed") {
    script w({3, 1, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("failover_limit", "2/5m"));
    w.run_for(3s);
    const duration first = w.now();
    for (int i = 0; i < 2; ++i) {
        const node_id old = w.leader();
        w.crash_postmaster(old);
        REQUIRE(w.run_until([&] { return w.leader() != 0 && w.leader() != old; }, 20s));
        REQUIRE(w.run_until([&] { return w.all_stream(); }, 30s));
        w.run_for(3s);
    }
    const node_id old = w.leader();
    // Said while everything is well, by everybody: until when nobody else is elected.
    CHECK(w.count_said("failover_limit") == 1);
    for (const node_id id : {1U, 2U, 3U}) {
        CHECK(w.core(id).view().failovers_rest > 4min);
        CHECK(w.core(id).view().failovers_rest < 5min);
    }
    w.power_off(old);
    w.run_for(60s);
    CHECK(w.leader() == 0);
    REQUIRE(w.run_until([&] { return w.leader() != 0; }, 400s));
    CHECK(w.now() - first > 299s);
    CHECK_SAFE(w);
}

TEST_CASE("failover_limit: the same leader may always be elected again") {
    script w({3, 1, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("failover_limit", "1/1h"));
    w.run_for(3s);
    w.crash_postmaster(1);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }, 20s));
    const node_id second = w.leader();
    REQUIRE(w.run_until([&] { return w.all_stream(); }, 30s));
    w.power_off(second);
    w.run_for(60s);
    CHECK(w.leader() == 0);
    w.power_on(second);
    CHECK(w.run_until([&] { return w.leader() == second; }, 30s));
    CHECK_SAFE(w);
}

TEST_CASE(
    "a standby that the others can follow is preferred, and nobody is left without a primary") {
    const bool only_one = GENERATE(false, true);
    script w({3, 1, {}, 1});
    w.create_and_join_all();
    w.run_for(3s);
    // Node 2 comes first by its id; its pg_hba.conf names nobody.
    for (const node_id id : {1U, 3U}) w.at(id).arranged.cannot_follow = {2};
    if (only_one) w.power_off(3);
    w.run_for(2s);
    w.crash_postmaster(1);
    w.run_for(20s);
    // Where only node 2 is left it waits for a while, and the old primary is back by then.
    CHECK(w.leader() == (only_one ? 1U : 3U));
    CHECK_SAFE(w);
}

TEST_CASE("priority 0 is never elected") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    for (const node_id id : {2U, 3U}) {
        member never = w.member_of(id);
        never.priority = 0;
        w.ask(1, add_member{never});
        w.run_for(2s);
    }
    w.power_off(1);
    w.run_for(60s);
    CHECK(w.leader() == 0);
    CHECK(w.core(2).view().why_not_candidate == "its priority is 0");
    CHECK_SAFE(w);

    // Unless a person says so: the others may be lost for good.
    const auto refused = w.ask(2, stand_for_election{});
    w.run_for(1s);
    REQUIRE(w.answer(refused) != nullptr);
    CHECK(w.answer(refused)->error().detail == "This node is not eligible: its priority is 0.");
    w.ask(2, stand_for_election{true});
    CHECK(w.run_until([&] { return w.leader() == 2; }, 10s));
    // It stays the primary after a crash, long after that request.
    w.run_for(90s);
    w.crash_postmaster(2);
    w.run_for(20s);
    CHECK(w.leader() == 2);
    // Once the others are back it is none of those that are elected by themselves.
    w.power_on(1);
    w.run_for(20s);
    w.power_off(2);
    CHECK(w.run_until([&] { return w.leader() == 1; }, 60s));
    CHECK_SAFE(w);
}

TEST_CASE("max_lag: a standby too far behind what the last primary said is not promoted") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("max_lag", "100kB"));
    w.cut_one_way(2, 1);  // replication and answers stop; it goes on hearing the leader
    w.run_for(10s);
    w.power_off(1);
    w.heal();
    w.run_for(60s);
    CHECK(w.leader() == 0);
    CHECK(w.core(2).view().why_not_candidate.find("more than max_lag") != std::string::npos);
    const auto written = w.position(1).end;
    w.power_on(1);  // 2 may fetch missing WAL from there, and lead
    CHECK(w.run_until([&] { return w.leader() != 0; }, 60s));
    CHECK(w.position(w.leader()).end >= written);
    CHECK_SAFE(w);
}

TEST_CASE("R36 max_lag: a daemon that heard nothing of the last primary asks those who did") {
    const auto promoted = [] {
        script w({2, 1, {}, 1});
        w.create_and_join_all();
        REQUIRE(w.set("max_lag", "100kB"));
        w.power_off(2);
        w.run_for(10s);
        w.cut(1, 2);
        w.power_on(2);
        w.run_for(1s);
        w.power_off(1);
        w.run_for(60s);
        return w.leader() != 0;
    };
    CHECK(holds_and_is_needed(rule::loss_as_others_heard, promoted));
}

TEST_CASE("R36 max_lag: also where every host was down meanwhile") {
    const auto promoted = [] {
        script w({2, 1, {}, 1});
        w.create_and_join_all();
        REQUIRE(w.set("max_lag", "100kB"));
        w.power_off(2);
        w.run_for(30s);
        w.power_off(1);
        w.power_off(3);
        w.run_for(5s);
        w.power_on(2);
        w.power_on(3);
        w.run_for(60s);
        return w.leader() != 0;
    };
    CHECK(holds_and_is_needed(rule::loss_as_others_heard, promoted));
}

TEST_CASE(
    "on_crash = restart: the postmaster is started again under the same lease; then promote") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("on_crash", "restart"));
    w.crash_postmaster(1);
    CHECK(w.run_until([&] { return w.leader() == 1; }, 5s));
    w.run_for(10s);
    CHECK(w.leader() == 1);
    CHECK(w.value(1).last_timeline() == 1);
    CHECK(w.all_stream());
    w.crash_postmaster(1);  // a crash loop
    CHECK(w.run_until([&] { return w.leader() > 1; }, 10s));
    CHECK_SAFE(w);
}

TEST_CASE("on_crash = restart: a server that does not come up is failed over") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("on_crash", "restart"));
    w.at(1).arranged.fails_to_start = true;
    w.crash_postmaster(1);
    CHECK(w.run_until([&] { return w.leader() > 1; }, 10s));
    CHECK_SAFE(w);
}

TEST_CASE("a server that does not start is tried again, ever more slowly") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.at(3).arranged.fails_to_start = true;
    w.crash_postmaster(3);
    w.run_for(300s);
    const auto tries = w.count_said("start_failed", 3);
    CHECK(tries >= 5);
    CHECK(tries <= 20);
    w.at(3).arranged.fails_to_start = false;
    CHECK(w.run_until([&] { return w.all_stream(); }, 60s));
    CHECK_SAFE(w);
}

TEST_CASE("fault D4: a delayed standby never leads by itself, though its WAL counts") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.at(3).arranged.delayed = true;
    // Only the delayed one has received the last commits.
    w.cut(1, 2);
    w.run_for(2s);
    const lsn last = w.position(3).end;
    REQUIRE(last > w.position(2).end);
    w.power_off(1);
    w.heal();
    REQUIRE(w.run_until([&] { return w.leader() != 0; }, 40s));
    CHECK(w.leader() == 2);
    CHECK_FALSE(w.position(2).end < last);
    CHECK_SAFE(w);
}

TEST_CASE("fault D4: a delayed standby that is left alone waits for a person") {
    const auto violated = [] {
        script w({2, 1, {}, 1});
        w.create_and_join_all();
        w.at(2).arranged.delayed = true;
        w.run_for(2s);
        w.power_off(1);
        w.run_for(30s);
        return w.leader() == 2;
    };
    CHECK(holds_and_is_needed(rule::delayed_stands_back, violated));
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    w.at(2).arranged.delayed = true;
    w.run_for(2s);
    w.power_off(1);
    w.run_for(60s);
    CHECK(w.leader() == 0);
    w.ask(2, stand_for_election{});
    CHECK(w.run_until([&] { return w.leader() == 2; }, 30s));
    CHECK_SAFE(w);
}
