// R27 as plain functions: the upstreams that may be wished for, and a standby's real one.
#include "core/upstream.hpp"
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

const boot_time first_moment{std::chrono::hours(1)};

cluster_state wishes(const std::vector<std::pair<node_id, node_id>>& pairs) {
    cluster_state value = agreed();
    for (const auto& [id, upstream] : pairs)
        for (member& m : value.members)
            if (m.id == id) m.upstream = upstream;
    return value;
}

// Node 4 wishes for node 2 and follows the leader 1.
struct chooser {
    cluster_state value = wishes({{4, 2}});
    value_mark mark{{1, 1}, 5};
    upstream_watch watch;
    node_id present = 1;
    bool needed = false;
    boot_time now = first_moment;
    boot_time leader_since = first_moment - 1h;
    bool leader_alive = true;

    chooser() { watch.watch(2); }
    void hear(bool settled, version_number version = 5) {
        watch.hear({{{1, 1}, version}, settled, settled ? "" : "it does not stream itself"}, mark,
                   patience_of(value.settings), now);
    }
    // It says the same again and again.
    void pass(duration d, bool settled) {
        for (const boot_time end = now + d; now < end; now += 500ms) hear(settled);
    }
    upstream_choice choose() {
        const upstream_choice chosen = choose_upstream(
            {value, mark, 4, value.leader, leader_since, leader_alive, present, needed, now},
            watch);
        if (chosen.failed && present == 2) watch.give_up(now);
        if (chosen.upstream != 0) present = chosen.upstream;
        return chosen;
    }
};

}  // namespace

TEST_CASE("R27: the primary, where nobody else is wished for or can be") {
    CHECK(wished_upstream(agreed(), 4) == 0);
    CHECK(wished_upstream(wishes({{4, 2}}), 4) == 2);
    CHECK(wished_upstream(wishes({{4, 1}}), 4) == 0);  // the leader
    CHECK(wished_upstream(wishes({{4, 3}}), 4) == 0);  // a witness
    CHECK(wished_upstream(wishes({{4, 4}}), 4) == 0);
    CHECK(wished_upstream(wishes({{4, 9}}), 4) == 0);  // no member any more
    cluster_state leaving = wishes({{4, 2}});
    leaving.members[1].leaving = true;
    CHECK(wished_upstream(leaving, 4) == 0);
}

TEST_CASE("R27: wishes that would make a loop are refused, however long it is") {
    const cluster_state value = wishes({{4, 2}, {5, 4}});
    CHECK_FALSE(wish_conflict(value, 2, 0));
    CHECK_FALSE(wish_conflict(value, 2, 1));
    CHECK_FALSE(wish_conflict(value, 5, 2));
    const auto loop = wish_conflict(value, 2, 5);
    REQUIRE(loop);
    CHECK(loop->detail ==
          "That would create a replication loop: \"n2\" from \"n5\" from \"n4\" from \"n2\".");
    CHECK(wish_conflict(value, 2, 2));
    CHECK(wish_conflict(value, 2, 3));   // a witness
    CHECK(wish_conflict(value, 2, 77));  // nobody
}

TEST_CASE("R27: the wished one is followed when it says that it follows the same leader") {
    chooser c;
    CHECK(c.choose().upstream == 1);
    CHECK(c.choose().reason ==
          "not streaming from its configured upstream \"n2\": it is unreachable");
    c.hear(false);
    CHECK(c.choose().upstream == 1);
    CHECK(c.choose().reason ==
          "not streaming from its configured upstream \"n2\": it does not stream itself");
    c.hear(true, 4);  // it has not heard of version 5
    CHECK(c.choose().upstream == 1);
    c.hear(true);
    CHECK(c.choose().upstream == 2);
    CHECK(c.choose().reason.empty());
}

TEST_CASE("R27: an answer by an older value does not count for the newer one") {
    chooser c;
    c.hear(true);
    c.mark = {{1, 1}, 6};
    CHECK(c.choose().upstream == 1);
}

TEST_CASE("R27: one that fails is left after a while, and trusted less with every time") {
    chooser c;
    c.hear(true);
    REQUIRE(c.choose().upstream == 2);
    duration waited{};
    for (int i = 0; i < 4; ++i) {
        c.pass(1s, false);
        CHECK(c.choose().upstream == 2);  // a moment is no reason
        c.pass(3s, false);
        CHECK(c.choose().upstream == 1);
        const boot_time back = c.now;
        while (c.choose().upstream == 1 && c.now - back < 1min) c.pass(500ms, true);
        CHECK(c.present == 2);
        CHECK(c.now - back > waited);
        waited = c.now - back;
    }
    CHECK(waited >= 16s);
    c.pass(11min, true);  // forgiven
    c.pass(4s, false);
    REQUIRE(c.choose().upstream == 1);
    c.pass(3s, true);
    CHECK(c.choose().upstream == 2);
}

TEST_CASE("R27: one that says nothing is left, one from which no WAL comes as well") {
    chooser c;
    c.hear(true);
    REQUIRE(c.choose().upstream == 2);
    SECTION("silence") {
        c.now += 2s;
        CHECK(c.choose().upstream == 2);
        c.now += 2s;
        CHECK(c.choose().upstream == 1);
    }
    SECTION("silence, of the primary as well") {
        c.now += 10s;
        c.leader_alive = false;
        CHECK(c.choose().upstream == 2);
        c.leader_alive = true;
        CHECK(c.choose().upstream == 1);
    }
    SECTION("no WAL") {
        c.watch.see(true, false, c.now);
        c.pass(5s, true);
        CHECK(c.choose().upstream == 2);
        c.pass(2s, true);
        CHECK(c.choose().upstream == 1);
    }
}

TEST_CASE("R27: after a failover it waits a moment for the wished one, if that is there") {
    chooser c;
    c.hear(true);
    c.present = 0;  // frozen
    c.leader_since = c.now += 500ms;
    c.mark.under = {2, 5};
    c.value.leader = 5;
    CHECK(c.choose().upstream == 0);
    SECTION("it follows the new leader") {
        c.watch.hear({{{2, 5}, 5}, true, ""}, c.mark, 3s, c.now);
        CHECK(c.choose().upstream == 2);
    }
    SECTION("it does not in time") {
        c.pass(4s, false);
        CHECK(c.choose().upstream == 5);
    }
    SECTION("it has died") {
        c.now += 2800ms;
        CHECK(c.choose().upstream == 5);
    }
}

TEST_CASE("R27: whoever commits wait for streams from the primary") {
    chooser c;
    c.hear(true);
    REQUIRE(c.choose().upstream == 2);
    SECTION("it is in S") {
        c.value.sync = synchronous_set{{1, 4}, 1, {}};
        CHECK(c.choose().upstream == 1);
        const rule_off off(rule::synchronous_streams_directly);
        CHECK(c.choose().upstream == 2);
    }
    SECTION("the primary lacks standbys") {
        c.needed = true;
        CHECK(c.choose().upstream == 1);
    }
    // That was no failure of the wished one.
    c.value.sync.reset();
    c.needed = false;
    CHECK(c.choose().upstream == 2);
}

TEST_CASE("R21, R27: S takes a standby that is to stream from another only where others lack") {
    const auto target = [](unsigned wanted, bool third_streams, node_set present) {
        const std::vector<standby_choice> others{{2, 100, true, false, true},
                                                 {3, 100, third_streams, !third_streams, false}};
        return choose_target(1, wanted, false, others, synchronous_set{std::move(present), 1, {}})
            .members;
    };
    CHECK(target(1, true, {1}) == node_set{1, 3});
    CHECK(target(1, true, {1, 2}) == node_set{1, 3});  // it leaves when there is another
    CHECK(target(1, false, {1, 3}) == node_set{1, 2});
    CHECK(target(2, true, {1}) == node_set{1, 2, 3});
    // Another one that may never lead is not enough.
    const std::vector<standby_choice> others{{2, 100, true, false, true}, {3, 0, true}};
    CHECK(choose_target(1, 1, false, others, synchronous_set{{1, 3}, 1, {}}).members ==
          node_set{1, 2, 3});
}
