// R43: the exits from a cluster without a primary. R23, R36: two ways not to need one.
#include "catch.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

remedy advice_on(script& w, node_id asking) {
    node_reports reports;
    for (const node_id id : w.ids())
        if (w.at(id).daemon.core) reports[id] = w.core(id).report();
    return recommend(asking, reports);
}

// The primary continues alone in synchronous mode, and is lost.
void lose_the_only_copy(script& w) {
    w.create_and_join_all();
    REQUIRE(w.set("synchronous", "1"));
    w.run_for(3s);
    w.power_off(2);
    w.run_for(20s);
    w.power_off(1);
    w.power_on(2);
    w.run_for(20s);
    REQUIRE(w.leader() == 0);
}

// 2 misses some commits, then all hosts lose power. 2 and the witness boot first.
void boot_stale_standby(script& w) {
    w.create_and_join_all();
    w.run_for(2s);
    w.power_off(2);
    w.run_for(25s);
    w.power_off(1);
    w.power_off(3);
    w.power_on(2);
    w.power_on(3);
    w.run_for(60s);
}

}  // namespace

TEST_CASE("R43: a standby outside of S is promoted only if the operator accepts the loss") {
    script w({2, 1, {}, 1});
    lose_the_only_copy(w);
    const remedy advised = advice_on(w, 3);
    CHECK(advised.what == remedy::step::accept_data_loss);
    CHECK(advised.at == 2);
    CHECK(advised.may_have_more == node_set{1});
    CHECK(advised.known_loss > 0);
    CHECK(wait_for(w, w.ask(2, stand_for_election{true, false})).has_value());
    w.run_for(10s);
    REQUIRE(w.leader() == 0);
    CHECK(wait_for(w, w.ask(2, stand_for_election{false, true})).has_value());
    INFO(w.tell());
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 10s));
    CHECK(w.value(2).sync->members == node_set{2});
}

TEST_CASE("R43: accepting data loss waives neither the majority nor the lease") {
    script w({2, 1, {}, 1});
    SECTION("the majority") {
        lose_the_only_copy(w);
        w.power_off(3);
        CHECK(advice_on(w, 2).what == remedy::step::force_quorum);
        CHECK(advice_on(w, 2).lost == node_set{1, 3});
        CHECK(wait_for(w, w.ask(2, stand_for_election{false, true})).has_value());
        w.run_for(30s);
        CHECK(w.leader() == 0);
    }
    SECTION("the lease") {
        w.create_and_join_all();
        w.cut(1, 2);
        w.run_for(15s);
        CHECK(wait_for(w, w.ask(2, stand_for_election{false, true})).has_value());
        w.run_for(30s);
        CHECK(w.writable() == std::vector<node_id>{1});
        CHECK_SAFE(w);
    }
}

TEST_CASE("R43: a paused primary without a majority has an exit") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
    w.power_off(2);
    w.power_off(3);
    w.run_for(15s);
    CHECK(wait_for(w, w.ask(1, resume_cluster{true})).has_value());
    w.run_for(10s);
    REQUIRE(advice_on(w, 1).what == remedy::step::resume);
    CHECK(wait_for(w, w.ask(1, resume_cluster{})).has_value());
    w.run_for(10s);
    REQUIRE(advice_on(w, 1).what == remedy::step::force_quorum);
    CHECK(wait_for(w, w.ask(1, force_quorum{{2, 3}})).has_value());
    CHECK(w.run_until([&] { return w.leader() == 1; }, 20s));
}

TEST_CASE("R36: after a cold start a standby that lacks WAL waits for the primary") {
    script w({2, 1, {}, 1});
    boot_stale_standby(w);
    INFO(w.tell());
    REQUIRE(w.leader() == 0);
    CHECK(advice_on(w, 2).what == remedy::step::promote);
    SECTION("which returns") {
        w.at(1).arranged.hands_out_wal = false;  // or the standby may salvage it and win
        w.power_on(1);
        CHECK(w.run_until([&] { return w.leader() == 1; }, 20s));
    }
    SECTION("until primary_wait is over, and reports the loss") {
        REQUIRE(w.run_until([&] { return w.leader() == 2; }, 5min));
        CHECK(w.tell().find("of the previous primary's WAL is missing") != std::string::npos);
    }
    SECTION("or until an operator promotes it") {
        CHECK(wait_for(w, w.ask(2, stand_for_election{})).has_value());
        CHECK(w.run_until([&] { return w.leader() == 2; }, 15s));
    }
}

TEST_CASE("R36 off: the standby that boots first is promoted without the last commits") {
    const rule_off off(rule::waits_for_primary);
    script w({2, 1, {}, 1});
    boot_stale_standby(w);
    CHECK(w.leader() == 2);
}

TEST_CASE("R23: a single vote moves with the primary") {
    script w({2, 0, {}, 1});
    w.create_and_join_all();
    w.run_for(2s);
    CHECK(wait_for(w, w.ask(1, switch_over{2})).has_value());
    REQUIRE(w.run_until([&] { return w.leader() == 2 && w.voters() == voter_set{2}; }, 10s));
    w.power_off(1);
    w.run_for(30s);
    CHECK(w.leader() == 2);
    CHECK_SAFE(w);
}

namespace {

// 2 is the primary, and its server dies for good. 1 has had none of its WAL.
void strand_the_better_node(script& w) {
    w.create_and_join_all();
    w.cut_stream(1, 2);
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.leader() == 2; }));
    w.power_on(1);
    REQUIRE(w.set("failover", "manual"));
    w.run_for(20s);
}

void stop_for_good(script& w, node_id id) {
    w.at(id).arranged.fails_to_start = true;
    w.crash_postmaster(id);
}

remedy remedy_on(script& w, node_id id) {
    node_reports reports;
    for (const node_id each : w.ids()) reports[each] = w.core(each).report();
    return remedy_for(id, reports);
}

void promote_as_advised(script& w, const remedy& found, bool accept_data_loss = false) {
    const stand_for_election order{false, accept_data_loss, found.newest, found.must_reach};
    REQUIRE(wait_for(w, w.ask(found.at, order)).has_value());
}

}  // namespace

TEST_CASE("R43: the advice is to wait for a reachable node that holds more WAL") {
    script w({2, 1, {}, 1});
    strand_the_better_node(w);
    REQUIRE(w.set("file_edits", "off"));
    stop_for_good(w, 2);
    w.run_for(10s);
    SECTION("that its daemon has seen") {}
    SECTION("that it wrote before its daemon was restarted") {
        w.at(2).arranged.hands_out_wal = false;
        w.restart_daemon(2);
        w.run_for(10s);
    }
    // Also between two starts.
    w.run_until([&] {
        const remedy advised = advice_on(w, 1);
        REQUIRE(advised.what == remedy::step::wait);
        REQUIRE(advised.stranded.contains(2));
        return false;
    });
    const remedy needed = remedy_on(w, 1);
    CHECK(needed.what == remedy::step::accept_data_loss);
    CHECK(needed.known_loss >= needed.stranded.at(2));
    promote_as_advised(w, needed, true);
    CHECK(w.run_until([&] { return w.leader() == 1; }));
}

TEST_CASE("R35: a promotion fetches a later timeline from a server that cannot start") {
    script w({2, 1, {}, 1});
    strand_the_better_node(w);
    stop_for_good(w, 2);
    w.run_for(10s);
    REQUIRE(w.run_until([&] { return advice_on(w, 1).what == remedy::step::promote; }));
    const remedy needed = remedy_on(w, 1);
    CHECK(needed.may_have_more.empty());
    promote_as_advised(w, needed);
    INFO(w.tell());
    REQUIRE(w.run_until([&] { return w.leader() == 1; }));
    CHECK(w.fork(1) >= needed.must_reach.end);
    CHECK(needed.must_reach.timeline == 2);
    CHECK_SAFE(w);
}

TEST_CASE("R43: a promotion keeps the WAL of a node that fails after the command has checked it") {
    CHECK(holds_and_is_needed(rule::held_wal_kept, [] {
        script w({3, 2, {}, 1});
        w.create_and_join_all();
        REQUIRE(w.set("failover", "manual"));
        w.cut_stream(1, 2);
        w.run_for(2s);
        w.power_off(1);
        w.run_for(10s);
        const remedy needed = remedy_for(2, {{2, w.core(2).report()},
                                             {3, w.core(3).report()},
                                             {4, w.core(4).report()},
                                             {5, w.core(5).report()}});
        REQUIRE(needed.what == remedy::step::promote);
        w.at(3).arranged.hands_out_wal = false;
        stop_for_good(w, 3);
        promote_as_advised(w, needed);
        if (w.run_until([&] { return w.leader() != 0; }, 20s)) return true;
        w.at(3).arranged.fails_to_start = false;
        REQUIRE(w.run_until([&] { return w.leader() == 2; }, 35s));
        return w.fork(2) < needed.must_reach.end;
    }));
}

TEST_CASE("R43: WAL that a dead primary's daemon hands out needs no acceptance") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("failover", "manual"));
    w.cut_stream(1, 2);
    w.run_for(1s);
    stop_for_good(w, 1);
    w.heal();
    w.run_for(10s);
    const remedy advised = advice_on(w, 2);
    REQUIRE(advised.what == remedy::step::promote);
    REQUIRE(advised.must_reach > w.position(2));
    promote_as_advised(w, advised);
    REQUIRE(w.run_until([&] { return w.leader() == 2; }));
    CHECK(w.fork(2) == w.position(1).end);
}

TEST_CASE("R43: a control file that was unreadable for a while does not erase the known position") {
    script w({.data = 3});
    w.create_and_join_all();
    w.run_for(1s);
    stop_for_good(w, 3);
    w.run_for(10s);
    const auto held = w.core(3).report().held;
    REQUIRE(held.has_value());
    w.at(3).quirk_ends[sim::quirk::volume_missing] = w.now() + 10s;
    w.run_for(9s);
    CHECK_FALSE(w.core(3).report().held.has_value());
    w.run_for(10s);
    CHECK(w.core(3).report().held == held);
}

TEST_CASE("R43: a request ends when the salvage falls short") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("failover", "manual"));
    w.cut_stream(1, 2);
    w.run_for(1s);
    stop_for_good(w, 1);
    w.heal();
    w.run_for(10s);
    remedy advised = advice_on(w, 2);
    REQUIRE(advised.what == remedy::step::promote);
    advised.must_reach.end.value += 1000;
    promote_as_advised(w, advised);
    w.run_for(10s);
    INFO(w.tell());
    CHECK(w.leader() == 0);
    CHECK(w.core(2).report().salvage_failed);
    CHECK(w.core(2).report().why_not_candidate == "failover is set to manual");
}

TEST_CASE("R43: only WAL that can be fetched needs no acceptance") {
    script w({3, 2, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("failover", "manual"));
    w.cut_stream(1, 2);
    w.run_for(2s);
    w.power_off(1);
    w.run_for(10s);
    node_reports reports;
    for (const node_id id : {2U, 3U, 4U, 5U}) reports[id] = w.core(id).report();
    REQUIRE(remedy_for(2, reports).stranded.empty());
    // The last election forked between the two standbys, so 3 has diverged.
    const lsn fork{reports[3].position->end.value - 8};
    for (auto& [id, report] : reports)
        report.accepted->value.timelines.push_back({2, 1, fork, {9, 1}});
    reports[2].written = last_written{.under = {9, 1}, .end = {2, fork}};
    const remedy needed = remedy_for(2, reports);
    CHECK(needed.what == remedy::step::accept_data_loss);
    CHECK(needed.must_reach.end == fork);
    CHECK(needed.stranded.contains(3));
}
