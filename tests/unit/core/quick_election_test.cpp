// What an election does not wait for after the death of a postmaster, and what it still does.
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// Node 2, whose leader's postmaster has died. Its early freeze is under way.
lone_node freezing_early() {
    lone_node n(stored(2));
    n.receive(1, lone_node::heartbeat_of(1, 1, 9, true));
    n.see_standby(5000, 1);
    n.forget();
    n.receive(1, postmaster_lost{{1, 1}});
    server_observation seen = n.daemon.server();
    seen.streaming = false;
    n.see(seen);
    REQUIRE(n.last_task<freeze_server>() != nullptr);
    return n;
}

// It has asked, and both other voters would promise.
lone_node wanted_while_freezing() {
    lone_node n = freezing_early();
    n.receive(1, release{{1, 1}, 0, {}});
    REQUIRE(n.last<prevote_request>(3) != nullptr);
    const nonce question = n.last<prevote_request>(3)->attempt;
    for (const node_id voter : {1U, 3U})
        n.receive(voter, prevote_answer{question, true, "", {1, 1}, {}, {}, {}, false});
    return n;
}

}  // namespace

TEST_CASE(
    "R14 a candidate asks during its early freeze, and prepares with that freeze's position") {
    lone_node n = wanted_while_freezing();
    n.pass(40ms);
    CHECK(n.last<prepare>(3) == nullptr);
    CHECK(n.tasks.size() == 1);
    n.task_done(true, at_lsn(5100));
    REQUIRE(n.last<prepare>(3) != nullptr);
    CHECK(n.last<prepare>(3)->position == at_lsn(5100));
    CHECK(n.tasks.size() == 1);
}

TEST_CASE("R14 a candidate whose early freeze has failed prepares only after another one") {
    lone_node n = wanted_while_freezing();
    n.task_done(false);
    CHECK(n.last<prepare>(3) == nullptr);
    REQUIRE(n.tasks.size() == 2);
    CHECK(std::holds_alternative<freeze_server>(n.tasks.back().what));
    n.task_done(true, at_lsn(5000));
    CHECK(n.last<prepare>(3) != nullptr);
}

TEST_CASE("R14 an early freeze that has ended a while ago is checked before the prepare") {
    // Somebody may have given the server an upstream since.
    lone_node n = freezing_early();
    n.task_done(true, at_lsn(5000));
    n.pass(10ms);
    n.receive(1, release{{1, 1}, 2, {}});
    CHECK(n.last<prepare>(3) == nullptr);
    CHECK(n.tasks.size() == 2);
}

TEST_CASE("R19 a candidate looks at its server first, unless it has just seen it at rest") {
    for (const duration age : {10ms, 100ms}) {
        lone_node n = freezing_early();
        n.task_done(true, at_lsn(5000));
        n.pass(age);
        n.receive(1, release{{1, 1}, 0, {}});
        CHECK((n.last<prevote_request>(3) != nullptr) == (age == 10ms));
    }
    lone_node streams(stored(2));
    streams.receive(1, lone_node::heartbeat_of(1, 1, 9, true));
    streams.see_standby(5000, 1);
    streams.receive(1, release{{1, 1}, 0, {}});
    CHECK(streams.last<prevote_request>(3) == nullptr);
}

TEST_CASE("R19 a candidate that still freezes early gives way to a prepare") {
    lone_node n = wanted_while_freezing();
    n.receive(4, prepare{{5, 4}, 77, at_lsn(5000), 0});
    CHECK(n.daemon.view().role != election_role::candidate);
    n.task_done(true, at_lsn(5000));
    n.pass(100ms);
    REQUIRE(n.last<promise_answer>(4) != nullptr);
    CHECK(n.last<promise_answer>(4)->promised);
    CHECK(n.last<prepare>(3) == nullptr);
}

TEST_CASE("R10 a release is written with the promise that follows it, or alone after 0.1 s") {
    for (const bool promise_follows : {true, false}) {
        lone_node witness(stored(3));
        witness.receive(1, lone_node::heartbeat_of(1, 1, 9, true));
        witness.receive(2, prevote_request{7, at_lsn(5000)});
        witness.pass(10ms);
        const std::size_t before = witness.writes;
        witness.receive(1, release{{1, 1}, 0, {}});
        CHECK(witness.writes == before);
        CHECK(witness.daemon.durable().is_closed({1, 1}));
        if (promise_follows) witness.receive(2, prepare{{5, 2}, 77, at_lsn(5000), 0});
        witness.pass(100ms);
        INFO("a promise follows: " << promise_follows);
        CHECK(witness.writes == before + 1);
        const auto* answer = witness.last<promise_answer>(2);
        CHECK((answer != nullptr && answer->promised) == promise_follows);
    }
}

TEST_CASE("R1 a candidate that cannot write its promise gives up") {
    lone_node n = wanted_while_freezing();
    n.hold_disk();
    n.task_done(true, at_lsn(5000));
    REQUIRE(n.daemon.view().role == election_role::candidate);
    n.release_disk(false);
    CHECK(n.daemon.view().role != election_role::candidate);
    CHECK(n.last<prepare>(3) == nullptr);
}

TEST_CASE("R37 a candidate compares others with the position at the end of its early freeze") {
    lone_node n = freezing_early();
    n.receive(1, release{{1, 1}, 0, {}});
    prevote_answer answer{n.last<prevote_request>(3)->attempt, true, "", {1, 1}, {}, {}, {}, false};
    for (const node_id voter : {1U, 3U}) n.receive(voter, answer);
    answer.position = answer.settled = at_lsn(5100);
    answer.could_lead = true;
    n.receive(4, answer);
    n.task_done(true, at_lsn(5100));
    CHECK(n.last<prepare>(3) != nullptr);
}

// Otherwise the asking node would take itself for the one with the most WAL, whatever the
// priorities.
TEST_CASE("R37 a standby whose stream is ending tells its position when it knows it") {
    lone_node n(stored(2));
    n.receive(1, lone_node::heartbeat_of(1, 1, 9, true));
    n.see_standby(5000, 1);
    n.receive(1, postmaster_lost{{1, 1}});
    n.receive(1, release{{1, 1}, 0, {}});
    n.receive(4, prevote_request{77, at_lsn(5100), {}, 0});
    CHECK(n.last<prevote_answer>(4) == nullptr);
    n.task_done(true, at_lsn(5100));
    REQUIRE(n.last<prevote_answer>(4) != nullptr);
    CHECK(n.last<prevote_answer>(4)->position == at_lsn(5100));
    CHECK(n.last<prevote_answer>(4)->could_lead);
}

TEST_CASE("R16 a candidate that was refused before the end of its early freeze asks again") {
    lone_node n = freezing_early();
    n.receive(1, release{{1, 1}, 0, {}});
    const nonce first = n.last<prevote_request>(3)->attempt;
    for (const node_id voter : {1U, 3U})
        n.receive(voter, prevote_answer{first, false, "it is behind", {1, 1}, {}, {}, {}, false});
    n.task_done(true, at_lsn(5100));
    CHECK(n.daemon.view().role == election_role::candidate);
    CHECK(n.last<prevote_request>(3)->attempt != first);
    CHECK(n.last<prevote_request>(3)->position == at_lsn(5100));
}

TEST_CASE("a candidate whose disk hangs gives up, and nobody waits for it any more") {
    lone_node n = wanted_while_freezing();
    n.hold_disk();
    n.task_done(true, at_lsn(5000));
    const auto could_lead = [&] {
        n.see_standby(5000, 0);
        n.receive(4, prevote_request{77, at_lsn(4000), {}, 0});
        return n.last<prevote_answer>(4)->could_lead;
    };
    n.pass(2s);
    CHECK(n.daemon.view().role == election_role::candidate);
    CHECK(could_lead());
    n.pass(2s);
    CHECK_FALSE(could_lead());
    CHECK(n.daemon.view().role ==
          election_role::candidate);  // a sole voter with a slow disk would win yet
    n.pass(4s);
    CHECK(n.daemon.view().role != election_role::candidate);
    n.release_disk(true);
    CHECK(could_lead());
}

TEST_CASE("a heartbeat that comes during the freeze for its leader is heard right after it") {
    // Otherwise a former primary would learn a whole interval late that the next one is writable.
    lone_node n(stored(2));
    n.receive(1, release{{1, 1}, 4, {}});
    n.receive(4, lone_node::accept_of(4, 5, 1, agreed(6, 4)));
    REQUIRE(n.last_task<freeze_server>() != nullptr);
    n.receive(4, lone_node::heartbeat_of(4, 5, 2, true));
    n.task_done(true, at_lsn(5000));
    REQUIRE(n.last<grant_answer>(4) != nullptr);
    CHECK(n.last<grant_answer>(4)->granted);
    CHECK(n.last<grant_answer>(4)->round == 2);
    CHECK(n.daemon.view().writable);
}
