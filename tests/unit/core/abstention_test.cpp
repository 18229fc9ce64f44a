// R15: a node whose server stays down votes, but vouches for no WAL.
#include "catch.hpp"
#include "core/forecast.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

void begin_with_standbys(script& w, unsigned standbys) {
    w.create_and_join_all();
    REQUIRE(w.set("synchronous", std::to_string(standbys)));
    w.run_for(3s);
}

// Its daemon cannot read its WAL either.
void break_server(script& w, node_id id) {
    w.at(id).arranged.fails_to_start = true;
    w.at(id).arranged.hands_out_wal = false;
    w.crash_postmaster(id);
}

}  // namespace

TEST_CASE("R15 a standby whose server cannot start gives its vote") {
    const unsigned standbys = GENERATE(0U, 1U);
    CHECK(holds_and_is_needed(rule::votes_without_server, [&] {
        script w({.data = 3});
        begin_with_standbys(w, standbys);
        break_server(w, 3);
        w.run_for(20s);
        w.power_off(1);
        const bool elected = w.run_until([&] { return w.leader() == 2; }, 8s);
        CHECK_SAFE(w);
        return !elected;
    }));
}

TEST_CASE("R15 a standby that hangs is killed, soonest if an election waits for it") {
    script w({.data = 3});
    begin_with_standbys(w, GENERATE(0U, 1U));
    w.at(3).pg.hung_until = w.now() + 1h;
    SECTION("the primary is lost") {
        w.power_off(1);
        w.run_for(10s);
        const remedy advised = recommend(2, {{2, w.core(2).report()}, {3, w.core(3).report()}});
        CHECK(advised.what == remedy::step::wait);
        CHECK(w.run_until([&] { return w.leader() == 2; }, 10s));
        CHECK(w.count_said("server_stop", 3) == 1);
    }
    SECTION("the primary runs") {
        w.run_for(25s);
        CHECK(w.count_said("server_stop", 3) == 0);
        w.run_for(35s);
        CHECK(w.count_said("server_stop", 3) == 1);
        CHECK(w.at(3).pg.is == condition::standby);
        CHECK(w.leader() == 1);
    }
    SECTION("it is left alone") {
        enum circumstance { paused, drained };
        const circumstance now = GENERATE(paused, drained);
        const change_member drain{.id = 3, .drained = true};
        if (now == drained) REQUIRE(wait_for(w, w.ask(1, drain)).has_value());
        if (now == paused) REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
        w.run_for(1s);
        if (now == drained) break_server(w, 2);
        w.power_off(1);
        w.run_for(60s);
        CHECK(w.count_said("server_stop", 3) == 0);
    }
    CHECK_SAFE(w);
}

TEST_CASE("R15 the hung standby of a pair takes over") {
    script w({.data = 2, .witnesses = 1});
    begin_with_standbys(w, GENERATE(0U, 1U));
    w.at(2).pg.hung_until = w.now() + 1h;
    w.power_off(1);
    CHECK(w.run_until([&] { return w.leader() == 2; }, 40s));
    CHECK_SAFE(w);
}

TEST_CASE("R42 a standby that waits for its disk gets all of recovery_limit") {
    lone_node n(stored(2));
    server_observation seen;
    seen.stalled = true;
    n.see(seen);
    n.pass(58s);
    CHECK(n.last_task<fence_server>() == nullptr);
    n.pass(4s);
    CHECK(n.last_task<fence_server>() != nullptr);
}

TEST_CASE("R42 no server is killed for a disk stall unless that helps") {
    script w({.data = 2, .witnesses = 1});
    begin_with_standbys(w, 0);
    // The primary has no alternative, and the standby has a primary.
    REQUIRE(w.set("failover", "manual"));
    const node_id stalled = GENERATE(1U, 2U);
    w.at(stalled).quirk_ends[sim::quirk::stalled_disk] = w.now() + 150s;
    CHECK_FALSE(w.run_until([&] { return !w.at(stalled).pg.runs(); }, 160s));
    CHECK_SAFE(w);
}

TEST_CASE("R15 a standby that hangs may have more WAL than it last showed") {
    script w({.data = 3});
    begin_with_standbys(w, 0);
    REQUIRE(w.set("failover", "manual"));
    w.run_for(1s);
    w.at(3).pg.hung_until = w.now() + 1h;
    w.power_off(1);
    w.run_for(10s);
    const remedy advised = recommend(2, {{2, w.core(2).report()}, {3, w.core(3).report()}});
    CHECK(advised.what == remedy::step::promote);
    CHECK(advised.may_have_more.contains(3));
}

TEST_CASE("R15 the time before the first sign of a hang does not count toward a kill") {
    lone_node n(stored(2));
    const auto is_killed_after = [&n](duration wait) {
        n.pass(wait);
        n.receive(4, prevote_request{7, at_lsn(5000)});
        n.pass(100ms);
        return n.last_task<fence_server>() != nullptr;
    };
    server_observation seen;
    n.see(seen);
    CHECK_FALSE(is_killed_after(20s));
    seen.hangs = true;
    n.see(seen);
    CHECK_FALSE(is_killed_after(1s));
    CHECK(is_killed_after(25s));
}

TEST_CASE("R15 the vote of the only other holder elects nobody while its server is down") {
    const rule_off unaided(rule::confirmed_wal_required);
    CHECK(holds_and_is_needed(rule::holder_needs_position, [] {
        script w({.data = 3});
        begin_with_standbys(w, 1);
        w.cut_stream(1, 2);
        w.run_for(1s);
        break_server(w, 3);
        w.power_off(1);
        w.run_for(40s);
        if (w.leader() != 0) return true;
        CHECK(w.count_said("election", 2) == 0);
        w.at(3).arranged.fails_to_start = false;
        CHECK(w.run_until([&] { return w.leader() != 0; }, 40s));
        CHECK_SAFE(w);
        return false;
    }));
}

TEST_CASE("R15 a server that is down and may have gone back is not taken for an empty one") {
    script w({.data = 2, .witnesses = 1});
    w.create_and_join_all();
    w.cut_stream(1, 2);
    w.stop_daemon(1);
    w.run_server(1, condition::stopped);
    w.at(1).arranged.fails_to_start = true;
    w.at(1).arranged.hands_out_wal = false;
    w.stop_daemon(2);
    w.stop_daemon(3);
    // As between the first two steps of R21: only 1 is certain to have every commit.
    for (const node_id id : w.ids()) {
        durable_state state = w.at(id).disk.content;
        state.accepted->value.sync = synchronous_set{{1, 2}, 2, {}};
        state.data_unsure = id == 1;
        w.at(id).disk.content = state;
        w.start_daemon(id);
    }
    w.run_for(60s);
    INFO(w.tell());
    CHECK(w.count_said("elected") == 0);
}

TEST_CASE("R15 the unconfirmed WAL of a stopped primary blocks no synchronous standby") {
    script w({.data = 2, .witnesses = 1});
    begin_with_standbys(w, 1);
    w.power_off(3);
    w.cut_stream(1, 2);
    w.run_for(100ms);
    break_server(w, 1);
    w.at(1).arranged.hands_out_wal = true;
    w.at(1).pg.shut_down = true;
    w.at(1).pg.deferred_until = w.now() + 1h;
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 30s));
    CHECK(w.core(1).server().position > wal_position{1, w.fork(2)});
    CHECK_SAFE(w);
}

TEST_CASE("R14 a standby whose disk is full votes, but not as a holder") {
    script w({.data = 3});
    SECTION("in asynchronous mode, also if it has the most WAL") {
        begin_with_standbys(w, 0);
        w.cut_stream(1, 2);
        w.run_for(100ms);
        w.power_off(1);
        w.at(3).pg.disk_full_until = w.now() + 1h;
        REQUIRE(w.run_until([&] { return w.leader() == 2; }, 15s));
        CHECK(w.fork(2) >= w.position(3).end);
    }
    SECTION("in synchronous mode, while it is in S") {
        begin_with_standbys(w, 1);
        w.power_off(1);
        w.at(3).pg.disk_full_until = w.now() + 30s;
        w.run_for(29s);
        CHECK(w.leader() == 0);
        CHECK(w.run_until([&] { return w.leader() != 0; }, 10s));
    }
    CHECK_SAFE(w);
}

TEST_CASE("R15 the forecast and the advice count on the vote of a server that is down") {
    script w({.data = 3});
    begin_with_standbys(w, 1);
    break_server(w, 3);
    w.run_for(20s);
    forecast_input input{*w.core(1).durable().accepted};
    for (const node_id id : w.ids()) input.nodes[id] = w.core(id).report_readiness();
    CHECK(forecast_loss(input, {1}).verdict == loss_verdict::automatic);
    w.power_off(1);
    CHECK(w.run_until([&] {
        const remedy advised = recommend(2, {{2, w.core(2).report()}, {3, w.core(3).report()}});
        CHECK(advised.what <= remedy::step::wait);
        return w.leader() == 2;
    }));
}

TEST_CASE("R16 in asynchronous mode the WAL of a server that is down still counts") {
    script w({.data = 3});
    begin_with_standbys(w, 0);
    const bool within_max_lag = GENERATE(true, false);
    if (!within_max_lag) REQUIRE(w.set("max_lag", "1kB"));
    w.cut_stream(1, 2);
    w.run_for(2s);
    break_server(w, 3);
    w.power_off(1);
    const lsn held = w.position(3).end;
    w.run_for(9s);
    CHECK(w.leader() == 0);
    if (within_max_lag) {
        CHECK(w.run_until([&] { return w.leader() == 2; }, 20s));
    } else {
        CHECK_FALSE(w.run_until([&] { return w.leader() != 0; }, 30s));
        w.at(3).arranged.fails_to_start = false;
        REQUIRE(w.run_until([&] { return w.leader() != 0; }, 60s));
        CHECK(w.fork(w.leader()) >= held);
    }
    CHECK_SAFE(w);
}
