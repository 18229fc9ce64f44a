// R37 and R42: the ranking of candidates, and work that is abandoned only for a faster alternative.
#include "catch.hpp"
#include "core/ranking.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

std::vector<node_id> order_of(const cluster_state& state, std::vector<contender> all) {
    std::vector<node_id> ids;
    for (const contender& c : ranked(state, std::move(all))) ids.push_back(c.id);
    return ids;
}

// Node 2 leads. The witness and node 1 answer its heartbeats, node 1 with this report.
struct slow_leader {
    lone_node n{stored(2)};
    duration replay_of_1{};
    std::optional<wal_position> position_of_1{};

    [[nodiscard]] bool is_fenced() const { return n.last_task<fence_server>() != nullptr; }
    void answer() {
        n.grant_as(3);
        n.grant_as(1, [this](grant_answer& m) {
            m.replay_ms = static_cast<std::uint64_t>(replay_of_1 / 1ms);
            m.position = position_of_1;
        });
    }
    void see_for(duration time, const server_observation& seen) {
        for (duration passed{}; passed < time && !is_fenced(); passed += 500ms) {
            n.pass(500ms);
            answer();
            n.see(seen);
        }
    }
    void begin_promotion() {
        n.campaign({1, 2, 3});
        answer();
        REQUIRE(n.last_task<promote_server>() != nullptr);
    }
};

server_observation working(server_state state, bool advances) {
    server_observation seen;
    seen.state = state;
    seen.advances = advances;
    return seen;
}

server_observation being_promoted(duration replay_time) {
    server_observation seen;
    seen.state = server_state::primary;
    seen.position = at_lsn(5000);
    seen.replay_time = replay_time;
    return seen;
}

}  // namespace

TEST_CASE("R37: WAL comes first, then a replay that ends more than a lease sooner, then priority") {
    using ids = std::vector<node_id>;
    cluster_state state = agreed();
    state.members.at(1).priority = 200;
    const wal_position same = at_lsn(5000);
    CHECK(order_of(state, {{4, same, 0s}, {2, same, 6s}}) == ids{2, 4});
    CHECK(order_of(state, {{4, same, 0s}, {2, same, 7s}}) == ids{4, 2});
    CHECK(order_of(state, {{4, same, 0s}, {2, at_lsn(5001), 1h}}) == ids{2, 4});
    // In pairs 2 would beat 4, 4 would beat 5, and 5 would beat 2.
    CHECK(order_of(state, {{2, same, 8s}, {4, same, 4s}, {5, same, 0s}}) == ids{4, 5, 2});
    CHECK(order_of(state, {{2, same, 0s, 1}, {4, same, 0s, 0}, {9, same}}) == ids{4, 2});
    // R47: ready slots break a tie, and no more than that.
    CHECK(order_of(state, {{4, same}, {5, same, 0s, 0, 2}, {2, same}}) == ids{2, 5, 4});
    state.switchover = switchover_plan{77, 1, 5, switchover_plan::phase::handing_over};
    CHECK(order_of(state, {{2, same, 0s}, {5, same, 1h}}) == ids{5, 2});
}

TEST_CASE("R37: a preferred candidate with a long replay lets a ready one go first") {
    for (const duration replay_time : {1s, 50s}) {
        lone_node n(stored(2));
        server_observation seen = n.daemon.server();
        seen.replay_time = replay_time;
        for (int i = 0; i < 2000 && n.last<prevote_request>(3) == nullptr; ++i) {
            n.see(seen);
            n.pass(10ms);
        }
        REQUIRE(n.last<prevote_request>(3) != nullptr);
        const nonce question = n.last<prevote_request>(3)->attempt;
        n.receive(4, prevote_answer{question, true, "", {1, 1}, at_lsn(5000), {}, {}, true});
        n.receive(3, prevote_answer{question, true, "", {1, 1}});
        n.pass(60ms);
        CHECK((n.last_task<freeze_server>() != nullptr) == (replay_time == 1s));
    }
}

TEST_CASE("R37: a switchover without a target takes the best standby") {
    for (const duration replay_time : {0s, 50s}) {
        slow_leader l;
        l.n.lead({1, 2, 3});
        server_observation seen = l.n.daemon.server();
        seen.standbys = {{1, lsn{5000}, 1}, {4, lsn{5000}, 1}};
        l.replay_of_1 = replay_time;
        l.see_for(2s, seen);
        l.n.grant_as(4);
        l.n.feed(operator_request{7, switch_over{}});
        l.answer();
        REQUIRE(l.n.daemon.state()->switchover);
        CHECK(l.n.daemon.state()->switchover->to == (replay_time == 0s ? 1U : 4U));
    }
}

TEST_CASE("R42: a crash recovery that advances is abandoned only for a faster standby") {
    slow_leader l;
    l.n.lead({1, 2, 3});
    l.replay_of_1 = 10min;
    l.position_of_1 = at_lsn(5000);
    l.see_for(3min, working(server_state::starting, true));
    CHECK_FALSE(l.is_fenced());
    SECTION("the standby catches up") {
        l.replay_of_1 = 1s;
        l.see_for(2s, working(server_state::starting, true));
        CHECK(l.is_fenced());
    }
    SECTION("the standby has nothing to replay, but may not take over") {
        l.replay_of_1 = 0s;
        l.position_of_1.reset();
        l.see_for(2s, working(server_state::starting, true));
        CHECK_FALSE(l.is_fenced());
        l.n.see_primary(5000 + (32U << 20U), l.n.daemon.state()->last_timeline());
        l.n.pass(1s);
        l.position_of_1 = at_lsn(5000);
        l.see_for(3min, working(server_state::starting, true));
        CHECK_FALSE(l.is_fenced());
    }
    SECTION("recovery stalls") {
        l.see_for(55s, working(server_state::starting, false));
        CHECK_FALSE(l.is_fenced());
        l.see_for(10s, working(server_state::starting, false));
        CHECK(l.is_fenced());
    }
}

TEST_CASE("R42: a shutdown that advances is not killed unless a standby is faster") {
    for (const bool advances : {true, false})
        for (const duration replay_time : {0min, 10min}) {
            slow_leader l;
            l.n.lead({1, 2, 3});
            l.replay_of_1 = replay_time;
            l.position_of_1 = at_lsn(5000);
            l.see_for(4s, working(server_state::unknown, advances));
            CHECK(l.is_fenced() == (!advances || replay_time == 0min));
        }
}

TEST_CASE(
    "R42, R36: a planned shutdown that advances is not killed, and its server is expected back") {
    for (const bool planned : {true, false}) {
        slow_leader l;
        l.n.lead({1, 2, 3});
        l.position_of_1 = at_lsn(5000);
        server_observation seen = working(server_state::unknown, true);
        if (planned) seen.shutting_down = {2};
        l.see_for(1min, seen);
        CHECK(l.is_fenced() == !planned);
        seen.state = server_state::stopped;
        l.n.see(seen);
        l.n.hold_disk();
        l.n.task_done();
        CHECK(l.n.daemon.withholds_actions());
        l.n.release_disk();
        CHECK_FALSE(l.n.daemon.withholds_actions());
        REQUIRE(l.n.last<release>(1) != nullptr);
        CHECK(l.n.last<release>(1)->host_ends == planned);
    }
}

TEST_CASE("R37: a standby that is about to be stopped, or is unsuitable, is no successor") {
    for (const bool stopping : {true, false}) {
        slow_leader l;
        l.n.lead({1, 2, 3});
        server_observation seen = l.n.daemon.server();
        seen.standbys = {{1, lsn{5000}, 1}, {4, lsn{5000}, 1}};
        switch_over order;
        (stopping ? seen.shutting_down : order.unsuitable) = {1};
        l.see_for(2s, seen);
        l.n.grant_as(4);
        l.n.feed(operator_request{7, order});
        l.answer();
        REQUIRE(l.n.daemon.state()->switchover);
        CHECK(l.n.daemon.state()->switchover->to == 4);
    }
}

TEST_CASE("R15: a stopped server promises with its shutdown checkpoint, or without a position") {
    for (const std::uint64_t checkpoint : {0U, 5000U, 6000U}) {
        lone_node n(stored(1));
        server_observation seen = working(server_state::stopped, false);
        seen.start_deferred = true;
        if (checkpoint != 0) seen.position = at_lsn(checkpoint);
        n.see(seen);
        n.pass(7s);
        prepare request;
        request.under = {2, 2};
        request.attempt = 22;
        request.position = at_lsn(5000);
        n.receive(2, request);
        if (n.last_task<freeze_server>() != nullptr) n.task_done(true, seen.position);
        REQUIRE(n.last<promise_answer>(2) != nullptr);
        CHECK(n.last<promise_answer>(2)->promised == (checkpoint != 6000));
        CHECK(n.last<promise_answer>(2)->position == seen.position);
    }
}

TEST_CASE("a stopped server is not started while its start is deferred") {
    lone_node n(stored(2));
    server_observation seen = working(server_state::stopped, false);
    seen.start_deferred = true;
    n.see(seen);
    n.pass(2s);
    CHECK(n.last_task<start_standby>() == nullptr);
    seen.start_deferred = false;
    n.see(seen);
    n.pass(100ms);
    CHECK(n.last_task<start_standby>() != nullptr);
}

TEST_CASE("R42: a promotion yields to a standby with the same WAL, and is fenced first") {
    slow_leader l;
    l.begin_promotion();
    l.position_of_1 = at_lsn(4999);
    l.see_for(2min, being_promoted(10min));
    CHECK_FALSE(l.is_fenced());
    l.position_of_1 = at_lsn(5000);
    l.see_for(10s, being_promoted(11s));
    CHECK_FALSE(l.is_fenced());
    l.see_for(1s, being_promoted(10min));
    REQUIRE(l.is_fenced());
    CHECK(l.n.last<release>(1) == nullptr);
    l.n.task_done();
    CHECK(l.n.last<release>(1) != nullptr);
}

TEST_CASE("R42: a promotion that an operator asked for does not yield") {
    slow_leader l;
    l.n.pass(7s);
    l.n.feed(operator_request{7, stand_for_election{}});
    l.n.pass(2s);
    l.begin_promotion();
    l.position_of_1 = at_lsn(5000);
    l.see_for(1min, being_promoted(10min));
    CHECK_FALSE(l.is_fenced());
}

TEST_CASE("R42: the end of the lease does not wait for progress") {
    slow_leader l;
    l.begin_promotion();
    for (int i = 0; i < 11; ++i) {
        l.n.pass(500ms);
        l.n.see(being_promoted(10min));
    }
    CHECK(l.is_fenced());
}
