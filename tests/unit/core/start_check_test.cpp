// R32: may a stopped server start in its former role? And servers started without asking.
#include "catch.hpp"
#include "lone_node.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

start_verdict verdict(const script& w, node_id id) {
    return w.core(id).may_start(w.clock(id));
}

bool says(const start_verdict& v, const std::string& words) {
    INFO(v.reason);
    return v.reason.find(words) != std::string::npos;
}

}  // namespace

TEST_CASE("R32 only the holder of the lease starts as it is") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.run_for(2s);
    const start_verdict leader = verdict(w, 1);
    INFO(leader.reason);
    CHECK(leader.as_it_is);
    CHECK(leader.lease_left > 3s);
    for (const node_id id : {2U, 3U}) {
        CHECK_FALSE(verdict(w, id).as_it_is);
        CHECK(says(verdict(w, id), "does not hold the lease: following \"n1\""));
    }
}

TEST_CASE("R32 a lease that is about to run out starts nothing, and one that has run out neither") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.run_for(2s);
    w.cut(1);
    // Nobody renews it: the answer turns before the server is fenced, and stays so.
    REQUIRE(w.run_until([&] { return !verdict(w, 1).as_it_is; }, 20s));
    CHECK(says(verdict(w, 1), "about to expire"));
    CHECK(w.at(1).pg.is == condition::primary);
    while (w.at(1).pg.is == condition::primary) {
        CHECK_FALSE(verdict(w, 1).as_it_is);
        w.run_for(10ms);
    }
    w.run_for(10s);
    CHECK_FALSE(verdict(w, 1).as_it_is);
    CHECK_SAFE(w);
}

TEST_CASE("R32 every accepted demote_margin allows a start and a promotion") {
    for (const auto& margin : {"20%", "50%", "80%", "93%"}) {
        INFO("demote_margin " << margin);
        script w({.data = 3, .settings = {.heartbeat_interval = 100ms}, .guard = true});
        w.create_and_join_all();
        REQUIRE(w.set("demote_margin", margin));
        w.run_for(1s);
        CHECK_FALSE(w.run_until([&] { return !verdict(w, 1).as_it_is; }, 10s));
        w.power_off(1);
        CHECK(w.run_until([&] { return w.leader() > 1; }, 30s));
        CHECK_SAFE(w);
    }
}

TEST_CASE("R32 the clock of the question counts, not that of the last event") {
    lone_node n(stored(2));
    n.lead({1, 2, 3});
    REQUIRE(n.daemon.may_start(n.now).as_it_is);
    CHECK_FALSE(n.daemon.may_start(n.now + 5s).as_it_is);
    CHECK(says(n.daemon.may_start(n.now + 20s), "has expired"));
}

TEST_CASE("R32 what is elected and not promoted yet was no primary") {
    lone_node n(stored(2));
    n.campaign({1, 2, 3});
    CHECK(says(n.daemon.may_start(n.now), "is being promoted"));
    for (const node_id voter : {1U, 3U}) n.grant_as(voter);
    CHECK(says(n.daemon.may_start(n.now), "is being promoted"));
}

TEST_CASE("R32 a crash: yes only where the daemon restarts in place") {
    for (const bool in_place : {false, true}) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        REQUIRE(w.set("on_crash", in_place ? "restart" : "promote"));
        w.crash_postmaster(1);
        w.run_for(20ms);
        INFO(w.tell());
        CHECK(verdict(w, 1).as_it_is == in_place);
        REQUIRE(w.run_until([&] { return w.leader() != 0; }, 20s));
        CHECK((w.leader() == 1) == in_place);
    }
}

TEST_CASE("R34 a paused primary starts as it is, reached or not") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.ask(1, pause_cluster{});
    REQUIRE(w.run_until([&] { return w.value(1).paused && w.value(2).paused; }, 5s));
    w.run_for(1s);
    w.cut(1);
    w.run_for(30s);
    CHECK(verdict(w, 1).as_it_is);
    CHECK(says(verdict(w, 1), "paused"));
    CHECK_FALSE(verdict(w, 2).as_it_is);
    CHECK_SAFE(w);
}

TEST_CASE("R32 a server that a switchover has stopped waits for its end") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.ask(1, switch_over{3, {}});
    unsigned asked = 0;
    while (w.leader() != 3) {
        w.run_for(1ms);
        if (w.at(1).pg.is != condition::stopped) continue;
        CHECK_FALSE(verdict(w, 1).as_it_is);
        ++asked;
        REQUIRE(asked < 10000);
    }
    CHECK(asked > 0);
    CHECK_SAFE(w);
}

TEST_CASE("R32 undoing a switchover starts the old primary as it is") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.ask(1, switch_over{3, {}});
    REQUIRE(w.run_until([&] { return w.at(1).pg.is == condition::stopped; }, 5s));
    w.cut(3);
    REQUIRE(w.run_until([&] { return w.at(1).pg.is == condition::starting; }, 10s));
    CHECK(verdict(w, 1).as_it_is);
    CHECK_SAFE(w);
}

TEST_CASE("R32 no lease without an armed guard, so no start either") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    w.run_for(1s);
    CHECK(verdict(w, 1).as_it_is);
    w.at(1).arranged.guard_answers = false;
    REQUIRE(w.run_until([&] { return !verdict(w, 1).as_it_is; }, 20s));
    CHECK(w.at(1).pg.is == condition::primary);
    CHECK_SAFE(w);
}

TEST_CASE("R32 neither a node without a cluster nor another machine's state starts anything") {
    durable_state fresh;
    fresh.id = 2;
    CHECK(says(lone_node(fresh).daemon.may_start({}), "not in a cluster"));
    durable_state moved = stored(2);
    moved.machine_id = "another";
    CHECK(says(lone_node(moved).daemon.may_start({}), "another machine"));
}

TEST_CASE("fault O8: a server that somebody promotes is fenced whatever else is under way") {
    lone_node n(stored(2));
    n.receive(1, lone_node::heartbeat_of(1, 1, 1, true));
    n.see_standby(5000, 0);
    n.pass(100ms);
    INFO("a repointing is under way");
    REQUIRE(n.last_task<follow_upstream>() != nullptr);
    n.see_primary(6000, 2);
    CHECK(n.last_task<fence_server>() != nullptr);
    // And once is enough.
    n.forget();
    n.see_primary(6000, 2);
    CHECK(n.tasks.empty());
}

TEST_CASE("R25 a synchronous standby that was writable on its primary's timeline is void in S") {
    for (const node_id id : {1U, 2U}) {
        cluster_state value = agreed();
        value.sync = synchronous_set{{1, 2}, 1, {}};
        lone_node n(stored(id, value));
        n.see_primary(6000, 1);
        REQUIRE(n.last_task<fence_server>() != nullptr);
        // Node 1's own it is: its daemon was started again.
        CHECK((n.daemon.durable().voided != 0) == (id == 2));
    }
    lone_node asynchronous(stored(2));
    asynchronous.see_primary(6000, 1);
    CHECK(asynchronous.daemon.durable().voided == 0);
}
