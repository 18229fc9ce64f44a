// `cluster force-quorum`: the one election without a majority, when a person names the lost nodes.
#include "catch.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// Two data nodes and a witness, of which 2 is left.
void lose_two(script& w) {
    w.create_and_join_all();
    w.run_for(2s);
    w.power_off(3);
    w.run_for(1s);
    w.power_off(1);
}

}  // namespace

TEST_CASE("a forced quorum: the node that is left leads without the others") {
    script w({2, 1, {}, 1});
    lose_two(w);
    w.run_for(20s);
    REQUIRE(w.leader() == 0);
    CHECK(wait_for(w, w.ask(2, force_quorum{{1, 3}, {}, "ann"})).has_value());
    INFO(w.tell());
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 20s));
    CHECK(w.value(2).find(1) == nullptr);
    CHECK(w.value(2).find(3) == nullptr);
    CHECK(w.value(2).voters == voter_set{2});
    CHECK(w.at(2).pg.is == condition::primary);
    // A node declared lost is no member when it comes back alone: it leads nothing.
    w.power_on(1);
    w.run_for(20s);
    CHECK(w.leader() == 2);
    CHECK(w.at(1).pg.is != condition::primary);
    CHECK_SAFE(w);
}

TEST_CASE("a forced quorum is refused where it is not the last resort") {
    script w({2, 1, {}, 1});
    lose_two(w);
    // The lease of the old primary counts, whichever nodes are declared lost.
    CHECK(refused(wait_for(w, w.ask(2, force_quorum{{1, 3}, {}, {}})), "is reachable"));
    w.run_for(2s);
    CHECK(refused(wait_for(w, w.ask(2, force_quorum{{1, 3}, {}, {}})), "has not expired"));
    w.run_for(20s);
    CHECK(
        refused(wait_for(w, w.ask(2, force_quorum{{2, 3}, {}, {}})), "cannot declare itself lost"));
    CHECK(refused(wait_for(w, w.ask(2, force_quorum{{1, 9}, {}, {}})), "not a member"));
    CHECK(refused(wait_for(w, w.ask(2, force_quorum{{}, {}, {}})), "named as lost"));
    CHECK(refused(wait_for(w, w.ask(2, force_quorum{{3}, {}, {}})), "are a majority"));
    CHECK(refused(wait_for(w, w.ask(2, force_quorum{{1, 3}, {3}, {}})), "is reachable"));
    CHECK(w.leader() == 0);
    // It lasts a minute and is then forgotten: nobody is elected by it later.
    w.run_for(70s);
    CHECK(w.leader() == 0);
    CHECK_SAFE(w);
}

TEST_CASE("a forced quorum binds those that are left: they promise, or nobody leads") {
    script w({3, 2, {}, 1});
    w.create_and_join_all();
    w.clients_write = false;  // so that 3 has no more WAL than 2
    w.run_for(3s);
    for (const node_id lost : {1U, 4U, 5U}) w.power_off(lost);
    w.run_for(20s);
    REQUIRE(w.leader() == 0);
    CHECK(wait_for(w, w.ask(2, force_quorum{{1, 4, 5}, {}, "ann"})).has_value());
    REQUIRE(w.run_until([&] { return w.leader() == 2 && w.streams_from(3, 2); }, 20s));
    CHECK(w.value(3) == w.value(2));
    CHECK_SAFE(w);
}

TEST_CASE("a forced quorum without the voters that are left finds none") {
    script w({3, 2, {}, 1});
    w.create_and_join_all();
    w.run_for(3s);
    for (const node_id lost : {1U, 4U, 5U}) w.power_off(lost);
    w.cut(3);
    w.run_for(20s);
    CHECK(wait_for(w, w.ask(2, force_quorum{{1, 4, 5}, {}, "ann"})).has_value());
    w.run_for(30s);
    CHECK(w.leader() == 0);
    CHECK_SAFE(w);
}
