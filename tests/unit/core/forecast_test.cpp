// What the simulator's test of the forecasts (tests/sim/whatif.cpp) cannot play, and the loss that
// the summary of a failover reports.
#include "core/forecast.hpp"

#include "catch.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

forecast_input readiness_of_all(const script& w) {
    forecast_input input{w.core(1).durable().accepted.value()};
    for (const node_id id : w.ids())
        if (w.at(id).daemon.core) input.nodes[id] = w.core(id).report_readiness();
    return input;
}

void make_synchronous(script& w) {
    REQUIRE(w.set("synchronous", "1"));
    REQUIRE(w.run_until([&] { return w.value(1).sync && w.value(1).sync->slack() == 1; }));
    w.run_for(1s);
}

election_record next_election(script& w) {
    REQUIRE(w.run_until([&] { return w.leader() > 1; }));
    return w.core(w.leader()).last_election().value();
}

}  // namespace

TEST_CASE("forecast: what is not known is not promised") {
    script w({.data = 3});
    w.create_and_join_all();
    make_synchronous(w);
    forecast_input input = readiness_of_all(w);
    REQUIRE(forecast_loss(input, {1}).verdict == loss_verdict::automatic);
    REQUIRE(forecast_loss(input, {1}).loss == commit_loss::none);

    SECTION("the primary has a newer cluster state") {
        ++input.nodes[1].version;
        CHECK(forecast_loss(input, {1}).obstacle == loss_obstacle::stale_state);
    }
    SECTION("an upgrade has the server") {
        input.current.value.paused = pause_note{"op", "upgrade", {}, 7};
        CHECK(forecast_loss(input, {2}).obstacle == loss_obstacle::no_primary);
    }
    SECTION("synchronous_commit is off") {
        input.unsafe_commits = "synchronous_commit is off";
        CHECK(forecast_loss(input, {1}).loss == commit_loss::possible);
        CHECK(forecast_loss(input, {2}).loss == commit_loss::none);
    }
    SECTION("the candidate cannot fetch WAL from a synchronous standby that cannot be promoted") {
        input.nodes[3].ineligible = "its priority is 0";
        CHECK(forecast_loss(input, {1}).verdict == loss_verdict::automatic);
        input.nodes[2].cannot_follow = {3};
        CHECK(forecast_loss(input, {1}).obstacle == loss_obstacle::catch_up);
    }
}

TEST_CASE("forecast: WAL in flight does not change the successor, a stall or a backlog does") {
    script w({.data = 3});
    w.create_and_join_all();
    forecast_input input = readiness_of_all(w);
    input.nodes[2].position.value().end.value -= 5000;
    input.nodes[1].lag = {{2, 5000}};
    CHECK(forecast_loss(input, {1}).successor == 2);
    CHECK(forecast_loss(input, {1}).lag_bytes == 5000);
    input.nodes[1].lag = {{2, 5000, true}};
    CHECK(forecast_loss(input, {1}).successor == 3);
    input.nodes[1].lag.clear();
    input.nodes[2].replay_ms = 90'000;
    input.nodes[3].replay_ms = 30'000;
    CHECK(forecast_loss(input, {1}).successor == 3);
    CHECK(forecast_loss(input, {1}).downtime == w.value(1).settings.lease_duration + 30s);
}

TEST_CASE("forecast: degrade_delay runs during the failover, but only for a lost node") {
    script w({.data = 3, .witnesses = 2});
    w.create_and_join_all();
    REQUIRE(w.set("synchronous", "2"));
    REQUIRE(w.run_until([&] { return w.value(1).sync && w.value(1).sync->slack() == 2; }));
    w.run_for(1s);
    forecast_input input = readiness_of_all(w);
    CHECK(forecast_loss(input, {1}).downtime == 6s);  // a failed primary is not waited for (R56)
    CHECK(forecast_loss(input, {1, 3}).downtime == 10s);
    input.current.value.settings.degrade_delay = 3s;
    CHECK(forecast_loss(input, {1, 3}).downtime == 6s);
    input.nodes[2].cannot_follow = {3};
    input.nodes[3].cannot_follow = {2};
    CHECK(forecast_loss(input, {1}).downtime == 9s);
}

TEST_CASE("forecast: a drained standby that is stopped still has its data") {
    script w({.data = 3});
    w.create_and_join_all();
    forecast_input input = readiness_of_all(w);
    input.nodes[2].position.reset();
    CHECK(forecast_loss(input, {1, 3}).loss == commit_loss::everything);
    for (member& m : input.current.value.members) m.drained = m.id == 2;
    CHECK(forecast_loss(input, {1, 3}).loss == commit_loss::possible);
}

TEST_CASE("summary: no loss is claimed only with proof") {
    script w({.data = 3});
    w.create_and_join_all();

    SECTION("an asynchronous primary falls silent") {
        w.power_off(1);
        const election_record won = next_election(w);
        CHECK(is_failover(won, w.leader()));
        CHECK(won.last_primary == 1);
        CHECK(estimate_loss(won, false).is == failover_loss::unknown);
        CHECK(estimate_loss(won, false).window == won.before.settings.lease_duration + 2s);
    }
    SECTION("its postmaster dies, and its daemon supplies the rest of the WAL") {
        w.crash_postmaster(1);
        const election_record won = next_election(w);
        CHECK(estimate_loss(won, false).is == failover_loss::none);
        CHECK(estimate_loss(won, true).is == failover_loss::unknown);
    }
    SECTION("a synchronous primary falls silent") {
        make_synchronous(w);
        w.power_off(1);
        const election_record won = next_election(w);
        CHECK(estimate_loss(won, false).is == failover_loss::none);
        CHECK(estimate_loss(won, true).is == failover_loss::unknown);
    }
    SECTION("an operator accepts the loss of a degraded synchronous primary") {
        make_synchronous(w);
        w.cut_stream(1, 2);
        w.cut_stream(1, 3);
        REQUIRE(w.run_until([&] { return w.value(2).sync.value().members.size() == 1; }, 60s));
        w.power_off(1);
        w.run_for(8s);
        w.ask(2, stand_for_election{true, true});
        const loss_estimate lost = estimate_loss(next_election(w), false);
        CHECK(lost.is == failover_loss::unknown);
        CHECK(!lost.window);
    }
    SECTION("a switchover is no failover") {
        w.ask(1, switch_over{2});
        CHECK(!is_failover(next_election(w), 2));
    }
    SECTION("the primary fails during a switchover, and the target wins") {
        using enum switchover_plan::phase;
        election_record won;
        won.last_primary = 1;
        for (const auto at : {preparing, stopping, handing_over}) {
            won.before.switchover = switchover_plan{.from = 1, .to = 2, .at = at};
            won.requested = false;
            CHECK(is_failover(won, 2));
            won.requested = true;
            CHECK(is_failover(won, 2) == (at != handing_over));
        }
    }
}

TEST_CASE("forecast: a slow member that the election needs adds to the downtime") {
    script w({.data = 2, .witnesses = 1});
    w.create_and_join_all();
    CHECK(forecast_loss(readiness_of_all(w), {1}).slowness == 0s);
    const node_id slow = GENERATE(2U, 3U);
    w.at(slow).fsync = {1s};
    w.at(3).round_trip = {500ms};
    REQUIRE(w.set("max_lag", "32MB"));
    w.run_for(15s);
    forecast_input input = readiness_of_all(w);
    const forecast predicted = forecast_loss(input, {1});
    REQUIRE(predicted.verdict == loss_verdict::automatic);
    w.power_off(1);
    const auto is_replaced = [&w] { return w.leader() == 2; };
    CHECK_FALSE(w.run_until(is_replaced, 6s + predicted.slowness / 2));
    CHECK(w.run_until(is_replaced, predicted.slowness * 3 / 4));

    input.nodes[2].links = {{3, 4000}};
    CHECK(forecast_loss(input, {1}).verdict == loss_verdict::unknown);
    CHECK(forecast_loss(input, {1}).obstacle == loss_obstacle::slow_link);
}
