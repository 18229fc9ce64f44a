// R40: the major upgrade of PostgreSQL.
#include "core/upgrade.hpp"
#include "catch.hpp"
#include "core/restored.hpp"
#include "lone_node.hpp"
#include "operation/machine.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

adopt_upgrade to_17(timeline_id since) {
    return {{815, 17, since, "/usr/lib/postgresql/17/bin"}};
}

// Node 1 has new data and serves them; the others have the old.
void upgrade(script& w) {
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
    w.run_server(1, condition::stopped);
    w.run_for(1s);
    REQUIRE(wait_for(w, w.ask(1, to_17(3))).has_value());
    // WAL positions of the two have nothing to do with each other.
    w.replace_wal(1, 3, {}, lsn{w.position(1).end.value / 2});
    w.run_server(1, condition::primary);
    w.run_for(1s);
    REQUIRE(wait_for(w, w.ask(1, resume_cluster{})).has_value());
    REQUIRE(w.run_until([&] { return !w.value(2).paused && !w.value(3).paused; }));
}

}  // namespace

TEST_CASE(
    "upgrade: a standby links its files only where they are those that the primary ended with") {
    const stopped_server primary{42, true, {3, lsn{0x5000}}, lsn{0x5078}, true};
    CHECK(why_no_links(primary, primary).empty());
    const auto refused = [&](auto change) {
        stopped_server standby = primary;
        change(standby);
        return !why_no_links(primary, standby).empty();
    };
    CHECK(refused([](stopped_server& s) { s.system_identifier = 43; }));
    CHECK(refused([](stopped_server& s) { s.clean = false; }));
    CHECK(refused([](stopped_server& s) { s.checkpoint.end = lsn{0x4000}; }));
    CHECK(refused([](stopped_server& s) { s.checkpoint.timeline = 2; }));
    // It has replayed the WAL of a server that ran on the old data again.
    CHECK(refused([](stopped_server& s) { s.end = lsn{0x50b0}; }));
    CHECK(refused([](stopped_server& s) { s.checksums = false; }));
    stopped_server killed = primary;
    killed.clean = false;
    CHECK_FALSE(why_no_links(killed, primary).empty());
    CHECK_FALSE(why_no_links({}, {}).empty());
}

TEST_CASE("upgrade: \"cluster abort\" undoes what the person means") {
    abort_view v;
    v.leads = true;
    CHECK(target_of_abort(v) == abort_target::operation);
    v.upgrade = true;
    CHECK(target_of_abort(v) == abort_target::upgrade);
    SECTION("a switchover that came before the pause, or after it") {
        v.switchover = true;
        CHECK(target_of_abort(v) == abort_target::operation);
    }
    SECTION("not the statistics of a new server that serves") {
        v.new_serves = true;
        CHECK(target_of_abort(v) == abort_target::operation);
    }
    SECTION("on its host also while the majority is away") {
        v.leads = false;
        CHECK(target_of_abort(v) == abort_target::upgrade);
        v.another_leads = true;
        CHECK(target_of_abort(v) == abort_target::ask_leader);
    }
    SECTION("elsewhere the leader knows") {
        v.leads = v.upgrade = false;
        CHECK(target_of_abort(v) == abort_target::ask_leader);
    }
}

TEST_CASE("upgrade: after a change of the clock the times of files tell nothing") {
    CHECK_FALSE(clock_was_set(1000s, 1000s));
    CHECK_FALSE(clock_was_set(1000s, 1000s + 50ms));  // as a time service corrects it
    CHECK(clock_was_set(1000s, 1001s));
    CHECK(clock_was_set(1000s, 999s));
}

TEST_CASE("upgrade: the old data are never started after the new") {
    // The daemon dies right after the start of the new server, and its successor reads the journal.
    const auto violated = [] {
        using operation::phase;
        const operation::plan plan{{phase::replacing, phase::serving}, {phase::replacing}};
        return operation::machine::resume(plan, phase::serving).next().is ==
               operation::action::type::undo;
    };
    CHECK(holds_and_is_needed(rule::old_data_rest, violated));
}

TEST_CASE("upgrade: nobody with the old data leads again") {
    script w;
    w.create_and_join_all();
    const std::uint64_t before = w.value(2).system_identifier;
    upgrade(w);
    CHECK(w.value(2).system_identifier == before);
    CHECK(w.value(2).data_identifier() == 815);
    CHECK(w.core(2).durable().data_identifier() == 815);
    w.run_for(10s);
    CHECK(w.leader() == 1);
    CHECK(w.position(2).end > w.position(1).end);
    CHECK(w.core(2).view().state.find("waiting for its turn to be upgraded") != std::string::npos);

    SECTION("whoever else is lost") {
        w.power_off(1);
        w.run_for(60s);
        CHECK(w.leader() == 0);
        CHECK(w.writable().empty());
    }
    SECTION("until it is cloned, which needs no leave by the setting \"rejoin\"") {
        rejoin_now afresh;
        afresh.afresh = true;
        CHECK(wait_for(w, w.ask(2, afresh)).has_value());
        REQUIRE(w.run_until([&] { return w.streams_from(2, 1); }));
        w.run_for(2s);
        w.power_off(1);
        CHECK(w.run_until([&] { return w.leader() == 2; }, 60s));
        CHECK(w.value(2).data_identifier() == 815);
    }
    CHECK_SAFE(w);
}

TEST_CASE("upgrade: in synchronous mode only the upgraded primary is certain to have everything") {
    script w;
    w.create_and_join_all();
    REQUIRE(w.set("synchronous", "1"));
    REQUIRE(w.run_until([&] { return w.value(1).sync && w.value(1).sync->slack() > 0; }));
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
    w.run_server(1, condition::stopped);
    w.run_for(1s);
    REQUIRE(wait_for(w, w.ask(1, to_17(3))).has_value());
    REQUIRE(w.value(1).sync);
    CHECK(w.value(1).sync->members == node_set{1});
    CHECK_SAFE(w);
}

TEST_CASE("upgrade: the new data are taken over in a pause, on a timeline of their own") {
    script w;
    w.create_and_join_all();
    CHECK(refused(wait_for(w, w.ask(1, to_17(3))), "not paused"));
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
    CHECK(refused(wait_for(w, w.ask(1, to_17(1))), "already used that timeline"));
    CHECK(refused(wait_for(w, w.ask(2, to_17(3))), "not the leader"));
    CHECK(wait_for(w, w.ask(1, to_17(3))).has_value());
    // By a daemon that was started meanwhile.
    CHECK(wait_for(w, w.ask(1, to_17(3))).has_value());
    CHECK(w.value(1).timelines.size() == 2);
}

TEST_CASE("upgrade: a trial begins with room for it, and ends before the disk is full") {
    constexpr std::uint64_t gigabyte = std::uint64_t{1} << 30U;
    const std::uint64_t free = room_for_trial(10 * gigabyte);
    CHECK(free > 11 * gigabyte);
    // The copy alone does not end it; the WAL of its time may.
    CHECK_FALSE(fills_the_disk(free - 10 * gigabyte));
    CHECK(fills_the_disk(gigabyte / 8));
}

TEST_CASE("upgrade: which data are older") {
    cluster_state known = agreed();
    CHECK_FALSE(is_before_upgrade(known, at_lsn(5000)));
    known.upgraded = to_17(3).data;
    known.timelines.push_back({3, 0, lsn{}, {2, 1}, true});
    CHECK(is_before_upgrade(known, at_lsn(5000)));
    // Promoted by hand.
    CHECK(is_before_upgrade(known, at_lsn(9000, 2)));
    CHECK_FALSE(is_before_upgrade(known, at_lsn(100, 3)));
    CHECK_FALSE(is_before_upgrade(known, at_lsn(100, 5)));
}
