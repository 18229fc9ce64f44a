// R53 and its neighbours: slow members, the grant during a write (R6), following during R9's wait.
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

lone_node restarted_standby() {
    durable_state kept = stored(2);
    kept.grant_max = 6s;
    lone_node n(kept);
    n.see_standby(5000, 0);
    return n;
}

repld::accept from_primary(node_id leader, term_number term) {
    auto m = lone_node::accept_of(leader, term, 1, agreed(6));
    m.report.writable = m.report.committed = true;
    return m;
}

}  // namespace

TEST_CASE("R53: a slow voter that has fallen silent does not delay an election") {
    const bool crashes = GENERATE(false, true);
    const auto failover_time = [crashes] {
        script w({.data = 5});
        w.create_and_join_all();
        w.at(5).fsync = {2s};
        w.at(5).round_trip = {900ms};
        w.run_for(20s);
        w.at(1).arranged.fails_to_start = true;  // or it could win the election itself
        w.power_off(5);
        crashes ? w.crash_postmaster(1) : w.power_off(1);
        const duration lost_at = w.now();
        const bool failed_over = w.run_until([&] { return w.leader() > 1; });
        INFO(w.tell());
        REQUIRE(failed_over);
        return w.now() - lost_at;
    };
    const duration with_allowances = failover_time();
    const rule_off off(rule::limits_follow_pace);
    CHECK(with_allowances <= failover_time());
}

TEST_CASE("R53: a switchover waits for a target whose disk has just become slow, unless it hangs") {
    const bool hangs = GENERATE(false, true);
    script w({.data = 3});
    w.create_and_join_all();
    w.at(3).fsync = {hangs ? 600s : 2s};
    CHECK(wait_for(w, w.ask(1, switch_over{3, {}})).has_value());
    w.run_for(hangs ? 15s : 90s);
    INFO(w.tell());
    CHECK(w.leader() != 0);
    CHECK((w.leader() == 3) == !hangs);
    CHECK_SAFE(w);
}

TEST_CASE("R53: grants that have waited for the disk do not arm the guard for a mere moment") {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        script w({.data = 2, .witnesses = 1, .seed = seed, .guard = true});
        w.create_and_join_all();
        w.at(2).fsync = {6s};
        w.power_off(1);
        REQUIRE(w.run_until([&] { return w.at(2).guard.armed.has_value(); }, 300s));
        CHECK(*w.at(2).guard.armed - w.clock(2) > 1s);
    }
}

TEST_CASE("R6: a grant during a write names the version and the duration that are on disk") {
    lone_node n(stored(3));
    n.receive(1, lone_node::heartbeat_of(1, 1, 1));
    n.hold_disk();
    round_number round = 1;
    for (const version_number version : {6U, 7U}) {
        cluster_state longer = agreed(version);
        longer.settings.lease_duration = 20s;
        n.receive(1, lone_node::accept_of(1, 1, ++round, longer));
        n.pass(1s);
        n.receive(1, lone_node::accept_of(1, 1, ++round, longer));
        CHECK(n.last<grant_answer>(1)->round == round);
        CHECK(n.last<grant_answer>(1)->version == 5);
        CHECK(n.last<grant_answer>(1)->figure == 6s);
    }
    n.release_disk();
    CHECK(n.last<grant_answer>(1)->version == 7);
    CHECK(n.last<grant_answer>(1)->figure == 20s);
}

TEST_CASE("R9: a learner neither votes nor grants before its wait ends") {
    lone_node n = restarted_standby();
    n.receive(4, from_primary(4, 3));
    CHECK(n.daemon.state()->leader == 4);
    n.pass(5900ms);
    n.receive(4, lone_node::heartbeat_of(4, 3, 2, true));
    CHECK_FALSE(n.last<grant_answer>(4)->granted);
    n.receive(5, prepare{{4, 5}, 9, at_lsn(9000), 0});
    CHECK_FALSE(n.last<promise_answer>(5)->promised);
    n.pass(200ms);
    n.receive(4, lone_node::heartbeat_of(4, 3, 3, true));
    CHECK(n.last<grant_answer>(4)->granted);
}

TEST_CASE(
    "R9: a learner takes only the committed value of a writable leader, and never goes back") {
    const auto learns = [](bool writable, bool committed) {
        lone_node n = restarted_standby();
        auto m = from_primary(4, 3);
        m.report.writable = writable;
        m.report.committed = committed;
        n.receive(4, m);
        return n.daemon.state()->leader == 4;
    };
    CHECK_FALSE(learns(false, true));
    CHECK(holds_and_is_needed(rule::learns_committed_only, [&] { return learns(true, false); }));

    lone_node n = restarted_standby();
    n.receive(4, from_primary(4, 3));
    n.pass(GENERATE(0s, 7s));
    n.receive(5, from_primary(5, 2));
    n.receive(1, lone_node::heartbeat_of(1, 1, 9, true));
    CHECK(n.daemon.state()->leader == 4);
    CHECK_FALSE(n.last<grant_answer>(5)->granted);
    CHECK_FALSE(n.last<grant_answer>(1)->granted);
}

TEST_CASE("R9: a node that cannot promise learns of its removal, and grants nothing") {
    lone_node n = restarted_standby();
    auto removal = from_primary(4, 3);
    removal.report.committed = false;
    std::erase_if(removal.value.members, [](const member& each) { return each.id == 2; });
    removal.value.voters.erase(2);
    n.receive(4, removal);
    CHECK(n.daemon.durable().has_left());
    CHECK_FALSE(n.last<grant_answer>(4)->granted);
}

TEST_CASE("R9: a former primary begins its rewind during the wait, and votes in the middle of it") {
    script w({.data = 3});
    w.create_and_join_all();
    w.cut(1);
    w.run_for(500ms);
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }));
    const node_id leader = w.leader();
    w.heal();
    w.power_on(1);
    const auto rewinds = [&task = w.at(1).daemon.task] {
        return task.active && std::holds_alternative<rejoin_server>(task.what);
    };
    REQUIRE(w.run_until(rewinds, 4s));
    w.at(1).arranged.slow_start = 18s;
    w.run_for(7s);
    w.power_off(leader == 2 ? 3 : 2);
    CHECK_FALSE(w.run_until([&] { return w.leader() != leader; }, 9s));
    CHECK(rewinds());
    CHECK_SAFE(w);
}

TEST_CASE(
    "R37: the lead of a standby with a long replay is fetched, or else that one is promoted") {
    const bool can_fetch = GENERATE(true, false);
    script w({.data = 3, .settings = {.synchronous = GENERATE(0U, 1U)}});
    w.create_and_join_all();
    w.run_for(3s);
    w.at(2).pg.slow_until = w.now() + 90s;
    w.cut_stream(1, 3);
    if (!can_fetch) w.cut_stream(2, 3);
    w.run_for(1s);
    w.power_off(1);
    const lsn received = w.position(2).end;
    REQUIRE(received > w.position(3).end);
    REQUIRE(w.run_until([&] { return w.leader() != 0; }, 10s));
    CHECK(w.leader() == (can_fetch ? 3 : 2));
    CHECK(w.fork(w.leader()) >= received);
    CHECK_SAFE(w);
}
