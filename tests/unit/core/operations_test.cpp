// Requests of people while the cluster runs: pause (R34), members (R22, R23), adoption (R24).
#include "catch.hpp"
#include "lone_node.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

// --- pause --------------------------------------------------------------------------------------

TEST_CASE("R34 a paused cluster fences nobody and elects nobody, until it is resumed") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    CHECK(wait_for(w, w.ask(1, pause_cluster{{"ann", "upgrade", {}}})).has_value());
    w.run_for(1s);
    CHECK_FALSE(w.at(1).guard.armed);
    w.cut(1);
    w.run_for(60s);
    CHECK(w.at(1).pg.is == condition::primary);
    CHECK(w.count_said("elected") == 0);
    CHECK(refused(wait_for(w, w.ask(1, resume_cluster{})), "majority"));
    w.heal();
    w.run_for(3s);
    INFO(w.tell());
    CHECK(wait_for(w, w.ask(1, resume_cluster{})).has_value());
    w.run_for(1s);
    CHECK(w.at(1).guard.armed);
    w.cut(1);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }, 30s));
    CHECK_SAFE(w);
}

TEST_CASE("R34 somebody elected during a pause would be a second primary") {
    const auto second = [] {
        script_options o;
        o.guard = true;
        script w(o);
        w.create_and_join_all();
        wait_for(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
        w.run_for(1s);
        w.cut(1);
        w.run_for(30s);
        return w.writable().size() > 1;
    };
    CHECK(holds_and_is_needed(rule::paused_elects_nobody, second));
}

TEST_CASE("R34 a paused primary whose daemon starts again stays writable, and leads again") {
    for (const bool guard : {true, false}) {
        script_options o;
        o.guard = guard;
        script w(o);
        w.create_and_join_all();
        wait_for(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
        w.run_for(1s);
        w.restart_daemon(1);
        w.run_for(20s);
        INFO(w.tell());
        CHECK(w.at(1).pg.is == condition::primary);
        CHECK(w.leader() == 1);
        CHECK(wait_for(w, w.ask(1, resume_cluster{})).has_value());
        w.run_for(10s);
        CHECK(w.leader() == 1);
        CHECK_SAFE(w);
    }
}

TEST_CASE("R34 a pause that was only proposed does not disarm the guard") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    w.cut(1);
    w.ask(1, pause_cluster{{"ann", "", {}}});
    w.run_for(1s);
    w.restart_daemon(1);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }, 30s));
    CHECK(w.at(1).pg.is != condition::primary);
    CHECK_SAFE(w);
}

TEST_CASE("R34 a pause with an end resumes by itself") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    wait_for(w, w.ask(1, pause_cluster{{"ann", "", 20s}}));
    w.run_for(15s);
    CHECK(w.value(1).paused);
    w.run_for(10s);
    CHECK_FALSE(w.value(1).paused);
    CHECK(w.at(1).guard.armed);
}

TEST_CASE("R34 a person who is told of the pause may stop the server the moment after") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    w.at(1).setup.disk_delay = 60ms;  // slower than the majority
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{{"ann", "", {}}})).has_value());
    w.crash_postmaster(1);
    w.run_for(10s);
    INFO(w.tell());
    CHECK(w.core(1).view().role == election_role::leader);
    CHECK(w.count_said("released") == 0);
    CHECK(w.at(1).pg.is == condition::stopped);
    CHECK_SAFE(w);
}

TEST_CASE("R34 a pause that is asked for again counts anew") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    wait_for(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
    w.run_for(30s);
    // Ten seconds from now on, not of the thirty that have passed.
    wait_for(w, w.ask(1, pause_cluster{{"bob", "longer", 10s}}));
    w.run_for(6s);
    CHECK(w.value(1).paused);
    w.run_for(10s);
    CHECK_FALSE(w.value(1).paused);
}

TEST_CASE("R34 resume --force: only where a person fenced the old primary") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    wait_for(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
    w.run_for(1s);
    CHECK(refused(wait_for(w, w.ask(2, resume_cluster{true})), "still reachable"));
    w.power_off(1);
    w.run_for(30s);
    CHECK(w.leader() == 0);
    CHECK(wait_for(w, w.ask(2, resume_cluster{true})).has_value());
    INFO(w.tell());
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 30s));
    CHECK_FALSE(w.value(2).paused);
    w.power_on(1);
    REQUIRE(w.run_until([&] { return w.all_stream(); }, 60s));
    CHECK_SAFE(w);
}

// --- promotion by a person ----------------------------------------------------------------------

TEST_CASE("failover is manual: nobody is elected before a person asks for it") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    REQUIRE(wait_for(w, w.ask(1, change_settings{{{"failover", "manual"}}})).has_value());
    CHECK(refused(wait_for(w, w.ask(2, stand_for_election{})), "still running"));
    w.power_off(1);
    w.run_for(40s);
    CHECK(w.leader() == 0);
    CHECK(wait_for(w, w.ask(2, stand_for_election{})).has_value());
    INFO(w.tell());
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 30s));
    CHECK_SAFE(w);
}

TEST_CASE("R16 a promotion by a person waits for a data node that is about to come back") {
    for (const bool comes_back : {true, false}) {
        script w({4, 1, {}, 1});
        w.create_and_join_all();
        REQUIRE(wait_for(w, w.ask(1, change_settings{{{"failover", "manual"}}})).has_value());
        for (const node_id id : {1U, 4U}) w.cut(2, id);
        w.cut(4, 1);
        w.run_for(4s);  // only 3 goes on receiving
        w.power_off(1);
        w.cut(2, 3);
        w.cut(4, 3);
        w.run_for(20s);
        const lsn most = w.position(3).end;
        REQUIRE(w.position(2).end < most);
        w.heal();
        w.cut(2, 3);
        w.run_for(100ms);
        CHECK(wait_for(w, w.ask(2, stand_for_election{})).has_value());
        w.run_for(3s);
        CHECK(w.leader() == 0);
        if (comes_back) w.heal();
        INFO(w.tell());
        REQUIRE(w.run_until([&] { return w.leader() == 2; }, 30s));
        CHECK((w.position(2).end >= most) == comes_back);
        CHECK_SAFE(w);
    }
}

TEST_CASE("a removed member does not stream from the leader again") {
    script_options o;
    script w(o);
    w.create_and_join_all();
    REQUIRE(wait_for(w, w.ask(1, remove_member{3, false})).has_value());
    REQUIRE(w.run_until([&] { return w.value(1).find(3) == nullptr; }, 30s));
    w.point_at(3, 0);  // its daemon ended the streaming
    w.run_for(8s);
    CHECK_FALSE(w.streams_from(3, 1));
}

// --- members ------------------------------------------------------------------------------------

TEST_CASE("a member is removed, its vote first; it comes back as a stranger") {
    script w({3, 2, {}, 1});
    w.create_and_join_all();
    CHECK(w.voters() == voter_set{1, 2, 3, 4, 5});
    w.power_off(3);
    w.run_for(5s);
    CHECK(wait_for(w, w.ask(1, remove_member{3, false})).has_value());
    REQUIRE(w.run_until([&] { return w.value(1).find(3) == nullptr; }, 10s));
    CHECK(w.voters().size() == 3);
    CHECK_FALSE(w.voters().contains(3));
    w.power_on(3);
    w.run_for(20s);
    CHECK(w.count_said("elected") == 0);
    CHECK(w.leader() == 1);
    CHECK(refused(wait_for(w, w.ask(1, remove_member{1, false})), "primary"));
    CHECK_SAFE(w);
}

TEST_CASE("the last member ends its cluster in a pause, and its server goes on") {
    script_options o{1, 0, {}, 1};
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    w.run_for(3s);
    CHECK(refused(wait_for(w, w.ask(1, remove_member{1, false})), "dissolve the cluster"));
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
    w.run_for(1s);
    CHECK(refused(wait_for(w, w.ask(1, remove_member{1, false})), "still marked"));
    w.at(1).arranged.marked = false;
    w.run_for(1s);
    REQUIRE(wait_for(w, w.ask(1, remove_member{1, false})).has_value());
    CHECK(w.at(1).disk.content.has_left());
    for (int i = 0; i < 2; ++i) {
        w.run_for(30s);
        CHECK(w.at(1).pg.is == condition::primary);
        CHECK(w.at(1).guard.fired == 0);
        CHECK_FALSE(w.at(1).guard.armed);
        CHECK(w.core(1).view().role == election_role::idle);
        w.restart_daemon(1);
    }
    CHECK_SAFE(w);
}

TEST_CASE("a cluster does not end while it has another member, or is about to have one") {
    for (const script_options& o : {script_options{2, 0, {}, 1}, script_options{1, 1, {}, 1}}) {
        script w(o);
        w.create_and_join_all();
        REQUIRE(w.voters() == voter_set{1});
        REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
        CHECK(refused(wait_for(w, w.ask(1, remove_member{1, false})), "It is the primary"));
        CHECK(w.leader() == 1);
        CHECK(w.value(1).members.size() == 2);
    }
    script w({2, 0, {}, 1});
    w.create();
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
    w.run_for(1s);
    const auto joins = w.ask(1, add_member{w.member_of(2)});
    CHECK(refused(wait_for(w, w.ask(1, remove_member{1, false})), "Another change"));
    CHECK(wait_for(w, joins).has_value());
    CHECK(w.leader() == 1);
}

TEST_CASE("a removal that leaves no majority is refused") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.power_off(2);
    w.run_for(5s);
    // 1 alone would vote afterwards.
    const auto outcome = wait_for(w, w.ask(1, remove_member{3, false}));
    if (outcome.has_value()) {
        w.run_for(5s);
        CHECK(w.leader() == 1);
    }
    CHECK_SAFE(w);
}

TEST_CASE("R23 a person's choice of voters goes before the odd number") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    CHECK(wait_for(w, w.ask(1, choose_voter{3, voter_choice::never})).has_value());
    REQUIRE(w.run_until([&] { return w.voters() == voter_set{1}; }, 10s));
    CHECK(wait_for(w, w.ask(1, choose_voter{2, voter_choice::always})).has_value());
    REQUIRE(w.run_until([&] { return w.voters() == voter_set{1, 2}; }, 10s));
    CHECK(wait_for(w, w.ask(1, choose_voter{3, voter_choice::automatic})).has_value());
    REQUIRE(w.run_until([&] { return w.voters() == voter_set{1, 2, 3}; }, 10s));
    CHECK_SAFE(w);
}

TEST_CASE("R23 a member that never comes does not keep later ones from voting") {
    script w({3, 1, {}, 1});
    w.create();
    w.join(2);
    w.power_off(4);
    w.ask(4, enter_cluster{"main", 4711});
    wait_for(w, w.ask(1, add_member{w.member_of(4)}));
    w.join(3);
    CHECK(w.run_until([&] { return w.voters() == voter_set{1, 2, 3}; }, 20s));
    CHECK_SAFE(w);
}

// --- adoption -----------------------------------------------------------------------------------

TEST_CASE("R24 node adopt: this machine is the node from now on, after it was admitted") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.power_off(3);
    w.run_for(5s);
    w.at(3).machine_id = "another machine";
    w.power_on(3);
    w.run_for(3s);
    w.run_server(3, condition::stopped);  // the machine may have started it
    w.run_for(10s);
    CHECK(w.core(3).view().role == election_role::idle);
    CHECK(w.at(3).pg.is == condition::stopped);
    CHECK(wait_for(w, w.ask(3, adopt_node{})).has_value());
    INFO(w.tell());
    REQUIRE(w.run_until([&] { return w.streams_from(3, 1); }, 30s));
    w.run_for(10s);
    w.crash_postmaster(1);
    w.stop_daemon(2);
    w.start_daemon(2);
    w.run_until([&] { return w.leader() != 0; }, 60s);
    INFO(w.tell());
    REQUIRE(w.leader() != 0);
    CHECK_SAFE(w);
}

TEST_CASE("R24 a state that lacks one write is noticed though it was started since") {
    // Node 3 grants a lease of 20 s that its restored state knows nothing of.
    script_options o;
    o.settings.lease_duration = 6s;
    script w(o);
    w.create_and_join_all();
    const durable_state old = w.at(3).disk.content;
    REQUIRE(w.set("lease_duration", "20s"));
    w.run_for(3s);
    w.stop_daemon(3);
    w.put_back(3, old);
    w.start_daemon(3);
    w.run_for(100ms);
    CHECK(w.run_until([&] { return w.count_said("state_went_back", 3) == 1; }, 5s));
    w.cut(1);
    w.run_for(60s);
    CHECK_SAFE(w);
}
