// The guard as the core uses it (R30, R31), and fencing from outside (R10, R33).
#include <algorithm>

#include "catch.hpp"
#include "lone_node.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

script_options guarded(unsigned data, unsigned witnesses) {
    script_options o;
    o.data = data;
    o.witnesses = witnesses;
    o.guard = true;
    return o;
}

}  // namespace

TEST_CASE("the guard's deadline follows the lease and stays before its end") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    for (int i = 0; i < 200; ++i) {
        w.run_for(50ms);
        const auto end = w.core(1).lease_end();
        REQUIRE(end);
        REQUIRE(w.at(1).guard.armed);
        CHECK(*w.at(1).guard.armed < *end);
        CHECK(*w.at(1).guard.armed > w.clock(1) + 2s);
    }
    CHECK(w.at(1).guard.fired == 0);
    CHECK_SAFE(w);
}

TEST_CASE("R31 the leader's daemon starts again: nobody notices") {
    for (const unsigned witnesses : {1U, 0U}) {
        script w(guarded(witnesses == 1 ? 2 : 3, witnesses));
        w.create_and_join_all();
        for (int i = 0; i < 5; ++i) {
            w.restart_daemon(1);
            INFO(w.tell());
            REQUIRE(w.run_until([&] { return w.leader() == 1; }, 3s));
            w.run_for(2s);
        }
        CHECK(w.count_said("elected") == 0);
        CHECK(w.count_said("fence") == 0);
        CHECK(w.at(1).guard.fired == 0);
        CHECK_SAFE(w);
    }
}

TEST_CASE("R30 a daemon that is stopped and stays away loses no commit") {
    const auto loses = [] {
        bool lost = false;
        for (std::uint64_t seed = 1; seed <= 5; ++seed) {
            script w({.data = 2, .witnesses = 1, .seed = seed, .guard = true});
            w.create_and_join_all();
            w.at(2).round_trip.most = 100ms;  // so that WAL is under way
            w.run_for(5s);
            REQUIRE(wait_for(w, w.ask(1, step_down{"SIGTERM"})));
            w.stop_daemon(1);
            REQUIRE(w.run_until([&] { return w.leader() == 2; }));
            CHECK(w.at(1).pg.standby_signal);
            CHECK_SAFE(w);
            lost = lost || w.fork(2) < w.position(1).end;
        }
        return lost;
    };
    CHECK(holds_and_is_needed(rule::guard_shuts_down, loses));
}

TEST_CASE("R30 a fast shutdown that does not end is killed at the deadline") {
    script w(guarded(2, 1));
    w.create_and_join_all();
    w.at(1).pg.slow_stop = true;
    w.stop_daemon(1);
    REQUIRE(w.run_until([&] { return w.at(1).pg.is == condition::stopping; }));
    CHECK(*w.at(1).guard.armed - w.clock(1) <= w.value(2).settings.demote_margin() / 2);
    REQUIRE(w.run_until([&] { return w.leader() == 2; }));
    CHECK(w.at(1).guard.fired == 1);
    CHECK_SAFE(w);
}

TEST_CASE("R9 all daemons start again within a lease, in any order: nobody notices") {
    for (const unsigned witnesses : {1U, 0U}) {
        std::vector<node_id> order = {1, 2, 3};
        do {
            script w(guarded(witnesses == 1 ? 2 : 3, witnesses));
            w.create_and_join_all();
            for (const node_id id : order) {
                w.restart_daemon(id);
                w.run_for(400ms);
            }
            INFO("order " << order[0] << order[1] << order[2] << "\n" << w.tell());
            REQUIRE(w.run_until([&] { return w.leader() == 1; }, 2s));
            w.run_for(20s);
            CHECK(w.leader() == 1);
            CHECK(w.all_stream());
            CHECK(w.count_said("elected") == 0);
            CHECK(w.count_said("fence") == 0);
            CHECK(w.at(1).guard.fired == 0);
            CHECK_SAFE(w);
        } while (std::next_permutation(order.begin(), order.end()));
    }
}

TEST_CASE("R31 with the standby down the leader's daemon still starts again within its lease") {
    script w(guarded(2, 1));
    w.create_and_join_all();
    w.power_off(2);
    w.run_for(3s);
    w.restart_daemon(1);
    INFO(w.tell());
    REQUIRE(w.run_until([&] { return w.leader() == 1; }, 3s));
    CHECK(w.at(1).guard.fired == 0);
    CHECK_SAFE(w);
}

TEST_CASE("R31 a daemon that took long to begin waits for its links before it asks for the lead") {
    script w(guarded(2, 1));
    w.create_and_join_all();
    w.at(1).arranged.begins_after = 200ms;
    w.restart_daemon(1);
    const duration linked = w.now() + 60ms;
    w.route = [&](node_id from, node_id to, const message&) -> std::optional<duration> {
        if ((from == 1 || to == 1) && w.now() < linked) return std::nullopt;
        return 1ms;
    };
    INFO(w.tell());
    // A question asked before comes back unanswered, and is asked again half a second later.
    CHECK(w.run_until([&] { return w.core(1).view().reached == 3; }, 300ms));
    CHECK_SAFE(w);
}

TEST_CASE("R9 without an armed guard a leader that starts again is no exception") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    w.stop_daemon(1);
    w.replace_guard(1);  // the new one knows nothing
    w.start_daemon(1);
    w.run_for(1s);
    CHECK(w.leader() != 1);  // it fenced: nothing proves that nobody else was elected
    REQUIRE(w.run_until([&] { return w.all_stream(); }, 60s));
    CHECK_SAFE(w);
}

TEST_CASE("R30 a daemon that does not come back: the guard kills before another is promoted") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    w.stop_daemon(1);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }, 30s));
    CHECK(w.at(1).guard.fired == 1);
    CHECK(w.at(1).pg.is == condition::stopped);
    w.start_daemon(1);
    REQUIRE(w.run_until([&] { return w.all_stream(); }, 60s));
    CHECK_SAFE(w);
}

TEST_CASE("R30 no promotion before the guard has said that it is armed") {
    const auto promoted_unguarded = [] {
        script w(guarded(3, 0));
        w.create_and_join_all();
        w.at(2).arranged.guard_answers = false;
        w.at(3).arranged.guard_answers = false;
        w.crash_postmaster(1);
        w.run_for(20s);
        return w.leader() > 1;
    };
    CHECK(holds_and_is_needed(rule::guard_armed_first, promoted_unguarded));
}

TEST_CASE("R30 a guard that no longer answers ends the lease") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    w.at(1).arranged.guard_answers = false;
    CHECK(w.run_until([&] { return w.leader() > 1; }, 30s));
    INFO(w.tell());
    REQUIRE(w.leader() > 1);
    CHECK(w.count_said("fence", 1) == 1);
    CHECK_SAFE(w);
}

TEST_CASE("R10 a released lease leaves no token behind") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    const nonce before = w.at(1).guard.token;
    CHECK(before != 0);
    w.crash_postmaster(1);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }, 30s));
    CHECK(w.at(1).guard.token != before);
    CHECK_SAFE(w);
}

TEST_CASE("R10 a release waits for the guard's word, and silence is none") {
    for (const bool forgets : {true, false}) {
        script w(guarded(3, 0));
        w.create_and_join_all();
        unsigned released = 0;
        w.route = [&](node_id from, node_id, const message& m) -> std::optional<duration> {
            if (from == 1 && std::holds_alternative<release>(m)) ++released;
            return 1ms;
        };
        w.at(1).arranged.guard_answers = false;
        w.crash_postmaster(1);
        w.run_for(1500ms);
        CHECK(w.count_said("released", 1) == 1);
        CHECK(released == 0);
        // A refusal is one: the token goes with every order, also with a refused one.
        w.guard_says(1, forgets);
        w.run_for(10ms);
        CHECK(released == 2);
        CHECK_SAFE(w);
    }
}

// Node 1 leads; then 2 does, with the vote of 1. A guard that still counts for the reign of 1 must
// not make node 1, which has forgotten its grant to 2, vote for itself.
TEST_CASE("R9 a guard that is armed for a reign that is over is no exception") {
    script w(guarded(2, 1));
    w.create_and_join_all();
    const nonce token = w.at(1).guard.token;
    w.crash_postmaster(1);
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 30s));
    REQUIRE(w.run_until([&] { return w.all_stream(); }, 60s));
    w.cut(2, 3);
    w.run_for(w.value(2).settings.lease_duration + 2s);
    REQUIRE(w.leader() == 2);
    w.cut(1, 2);
    w.stop_daemon(1);
    w.at(1).guard.token = token;
    w.at(1).guard.armed = w.clock(1) + 10s;
    w.start_daemon(1);
    w.run_for(30s);
    CHECK_SAFE(w);
}

TEST_CASE("R30 a guard that was left armed is disarmed when its server is a standby") {
    script w(guarded(2, 1));
    w.create_and_join_all();
    w.stop_daemon(2);
    w.at(2).guard.token = 77;
    w.at(2).guard.armed = w.clock(2) + 10s;
    w.start_daemon(2);
    w.run_for(2s);
    CHECK_FALSE(w.at(2).guard.armed);
    CHECK(w.at(2).guard.token != 77);
    CHECK_SAFE(w);
}

TEST_CASE("R30 a guard that refused to disarm is asked again before it kills the standby") {
    const bool slow_recovery = GENERATE(false, true);
    CAPTURE(slow_recovery);
    script w(guarded(3, 0));
    w.create_and_join_all();
    if (slow_recovery) w.at(1).arranged.slow_start = 20s;
    w.crash_postmaster(1);
    w.at(1).arranged.guard_answers = false;
    REQUIRE(w.run_until([&] { return w.count_said("released", 1) == 1; }, 5s));
    const duration time_left = GENERATE(300ms, 500ms, 700ms);
    CAPTURE(time_left / 1ms);
    while (w.clock(1) + time_left < w.at(1).guard.armed.value()) {
        w.guard_says(1, false);
        w.run_for(10ms);
    }
    w.at(1).arranged.guard_answers = true;
    w.guard_says(1, false);
    w.run_for(2s);
    CHECK_FALSE(w.at(1).guard.armed);
    CHECK(w.at(1).guard.fired == 0);
    CHECK_SAFE(w);
}

TEST_CASE("R31 a daemon that is asked to end leaves nothing to a guard that hangs") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    w.at(1).arranged.guard_answers = false;
    const auto request = w.ask(1, step_down{"restart"});
    w.run_for(500ms);
    CHECK(w.answer(request) == nullptr);
    w.run_for(1500ms);
    INFO(w.tell());
    REQUIRE(w.answer(request) != nullptr);
    CHECK(w.at(1).pg.is != condition::primary);
    CHECK_SAFE(w);
}

// The guard may be told to end at the same moment: it sees no server, and goes.
TEST_CASE("R31 a daemon that is asked to end leaves no server to the guard that does not run yet") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    REQUIRE(w.set("on_crash", "restart"));
    w.run_for(1s);
    w.crash_postmaster(1);
    w.run_for(50ms);
    REQUIRE(std::holds_alternative<restart_server>(w.tasks.back().second));
    const auto request = w.ask(1, step_down{"restart"});
    REQUIRE(w.run_until([&] { return w.answer(request) != nullptr; }, 5s));
    INFO(w.tell());
    CHECK(w.count_said("released", 1) == 1);
    CHECK(w.at(1).pg.is == condition::standby);
    CHECK_SAFE(w);
}

TEST_CASE("R31 a daemon that is asked to end leaves the lease to the next one") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    const auto request = w.ask(1, step_down{"restart"});
    w.run_for(10ms);
    REQUIRE(w.answer(request) != nullptr);
    CHECK(w.answer(request)->has_value());
    CHECK(w.at(1).pg.is == condition::primary);
    w.restart_daemon(1);
    INFO(w.tell());
    CHECK(w.run_until([&] { return w.leader() == 1; }, 3s));
    CHECK(w.count_said("elected") == 0);
    CHECK_SAFE(w);
}

// R28: nobody would hold the commits that it acknowledges until its lease ends.
TEST_CASE("R31 a daemon that is asked to end while it is cut off leaves no server that writes") {
    script w(guarded(3, 0));
    w.create_and_join_all();
    w.run_for(2s);
    w.cut(1);
    const auto request = w.ask(1, step_down{"restart"});
    REQUIRE(w.run_until([&] { return w.answer(request) != nullptr; }, 10s));
    INFO(w.tell());
    CHECK(w.at(1).pg.is != condition::primary);
    CHECK_SAFE(w);
}

// --- fence_command ------------------------------------------------------------------------------

TEST_CASE(
    "R33 a fence_command that succeeds ends the wait for the lease, one that fails does not") {
    const auto takes = [](bool configured, bool works) {
        script_options o = guarded(3, 0);
        o.settings.lease_duration = 20s;
        o.settings.heartbeat_interval = 1s;
        script w(o);
        w.create_and_join_all();
        for (const node_id id : {2U, 3U}) {
            w.at(id).has_fence_command = configured;
            w.at(id).fence_works = works;
            w.restart_daemon(id);
        }
        w.run_for(25s);
        w.cut(1);
        const duration begin = w.now();
        REQUIRE(w.run_until([&] { return w.leader() > 1; }, 60s));
        CHECK_SAFE(w);
        return w.now() - begin;
    };
    CHECK(takes(true, true) < 6s);
    CHECK(takes(true, false) > 15s);
    CHECK(takes(false, true) > 15s);
}

TEST_CASE("R33 a preferred standby without a fence_command does not keep the other from its own") {
    script_options o = guarded(3, 0);
    o.settings.lease_duration = 20s;
    o.settings.heartbeat_interval = 1s;
    script w(o);
    w.create_and_join_all();
    w.at(3).has_fence_command = true;  // node 2 comes first in the order
    w.at(3).fence_works = true;
    w.restart_daemon(3);
    w.run_for(25s);
    w.cut(1);
    const duration begin = w.now();
    REQUIRE(w.run_until([&] { return w.leader() > 1; }, 60s));
    CHECK_SAFE(w);
    CHECK(w.now() - begin < 10s);
}

TEST_CASE("R10 a fence names a ballot: a late one does not touch the next reign") {
    lone_node n(stored(2));
    n.pass(10s);
    accept newer = lone_node::accept_of(4, 3, 1, agreed(6, 4));
    n.receive(4, newer);
    n.task_done(true, at_lsn(5000));
    n.receive(4, newer);
    REQUIRE(n.last<grant_answer>(4) != nullptr);
    CHECK(n.daemon.view().leader == 4);
    n.receive(1, fenced{{2, 4}, false});
    CHECK(n.daemon.view().leader == 4);
    n.receive(1, fenced{{3, 4}, false});
    CHECK(n.daemon.view().leader != 4);
    CHECK(n.daemon.durable().is_closed({3, 4}));
}

// It lets go of a server only when that is gone, and processes of it may end for a while yet.
TEST_CASE("R38: a guard that does not let go at once is no event of a switchover") {
    const bool goes_on = GENERATE(false, true);
    const bool restarted = GENERATE(false, true);  // the daemon, during its reign
    CAPTURE(goes_on, restarted);
    script w(guarded(3, 0));
    w.create_and_join_all();
    if (restarted) {
        w.restart_daemon(1);
        REQUIRE(w.run_until([&] { return w.leader() == 1; }, 3s));
        w.run_for(2s);
    }
    w.at(1).arranged.guard_answers = false;
    w.ask(1, switch_over{2, {}});
    REQUIRE(w.run_until([&] { return w.count_said("released", 1) == 1; }, 5s));
    w.guard_says(1, false);
    CHECK(w.count_said("guard_failed") == 0);
    if (goes_on)
        for (int i = 0; i < 80; ++i) {
            w.run_for(100ms);
            w.guard_says(1, false);
        }
    CHECK((w.count_said("guard_failed") != 0) == goes_on);
}
