// Two standbys hear of the same release and stand at once (R19, R37). One has to lead soon.
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// Node 2 has heard of the release, and looks at its own server.
lone_node looking() {
    lone_node n(stored(2));
    n.receive(1, lone_node::heartbeat_of(1, 1, 9, true));
    n.see_standby(5000, 1);
    n.forget();
    n.receive(1, release{{1, 1}, 0, {}});
    while (n.daemon.view().role != election_role::candidate) n.pass(10ms);
    return n;
}

// Node 2 freezes its own server for its candidacy.
lone_node freezing() {
    lone_node n = looking();
    n.see_standby(5000, 0);
    const auto* asked = n.last<prevote_request>(3);
    REQUIRE(asked != nullptr);
    n.receive(3, prevote_answer{asked->attempt, true, "", {1, 1}, {}, {}, {}, false});
    n.pass(30ms);
    REQUIRE(n.last_task<freeze_server>() != nullptr);
    return n;
}

}  // namespace

TEST_CASE("R37 a candidate tells others the position that it is about to see") {
    lone_node n = looking();
    n.receive(4, prevote_request{7, at_lsn(5100)});
    CHECK(n.last<prevote_answer>(4) == nullptr);
    n.see_standby(5100, 0);
    REQUIRE(n.last<prevote_answer>(4) != nullptr);
    CHECK(n.last<prevote_answer>(4)->position == at_lsn(5100));

    // A server that does not answer holds up nobody.
    lone_node hangs = looking();
    hangs.receive(4, prevote_request{7, at_lsn(5100)});
    hangs.pass(100ms);
    CHECK(hangs.last<prevote_answer>(4) != nullptr);
}

TEST_CASE("R19 a voter that has not heard of the release yet is asked again at once") {
    lone_node n = looking();
    n.see_standby(5000, 0);
    prevote_answer early;
    early.attempt = n.last<prevote_request>(3)->attempt;
    early.reason = "the lease of n1 runs";
    early.lease_of = {1, 1};
    n.receive(3, early);
    n.receive(1, prevote_answer{early.attempt, false, "its own WAL position is not known"});
    CHECK(n.daemon.view().role == election_role::candidate);
    n.forget();
    n.pass(10ms);
    REQUIRE(n.last<prevote_request>(3) != nullptr);
    CHECK(n.last<prevote_request>(1) == nullptr);
    n.receive(3, prevote_answer{n.last<prevote_request>(3)->attempt, true, "", {1, 1}});
    n.pass(30ms);
    CHECK(n.last_task<freeze_server>() != nullptr);

    // The lease of a leader that has released nothing counts.
    lone_node other = looking();
    other.see_standby(5000, 0);
    early.attempt = other.last<prevote_request>(3)->attempt;
    early.lease_of = {2, 4};
    other.receive(3, early);
    other.receive(1, prevote_answer{early.attempt, false, "its own WAL position is not known"});
    CHECK(other.daemon.view().role != election_role::candidate);
}

TEST_CASE("R19 the higher ballot goes first, also when it comes during the own freeze") {
    lone_node n = freezing();
    n.receive(4, prepare{{9, 4}, 77, at_lsn(5000), 0});
    n.task_done(true, at_lsn(5000));
    CHECK(n.last<prepare>(4) == nullptr);
    n.task_done(true, at_lsn(5000));  // frozen for the other one now
    REQUIRE(n.last<promise_answer>(4) != nullptr);
    CHECK(n.last<promise_answer>(4)->promised);
}

TEST_CASE("R16 a candidate does not give way to one with less WAL") {
    const bool during_freeze = GENERATE(true, false);
    lone_node n = freezing();
    if (during_freeze) n.receive(4, prepare{{9, 4}, 77, at_lsn(4900), 0});
    n.task_done(true, at_lsn(5000));
    if (!during_freeze) n.receive(4, prepare{{9, 4}, 77, at_lsn(4900), 0});
    REQUIRE(n.last<promise_answer>(4) != nullptr);
    CHECK_FALSE(n.last<promise_answer>(4)->promised);
    REQUIRE(n.last<prepare>(3) != nullptr);
    CHECK(n.daemon.view().role == election_role::candidate);
    // A voter that has promised the other one lets this one through.
    if (during_freeze) CHECK(n.last<prepare>(3)->under.term > 9);
}

TEST_CASE("R19 a lower ballot that comes during the own freeze is refused at once") {
    lone_node n = freezing();
    n.receive(4, prepare{{1, 4}, 77, at_lsn(5000), 0});
    n.task_done(true, at_lsn(5000));
    CHECK(n.last<prepare>(3) != nullptr);
    REQUIRE(n.last<promise_answer>(4) != nullptr);
    CHECK_FALSE(n.last<promise_answer>(4)->promised);
}
