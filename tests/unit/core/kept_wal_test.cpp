// R15, R28, R35, R36: WAL that still exists is not given up, and no outage grows for it.
#include "lone_node.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// Node 1 has flushed and acknowledged WAL that no standby has. Returns its end.
lsn write_unsent(script& w) {
    w.clients_write = false;
    w.run_for(2s);
    for (const node_id id : {2U, 3U}) w.cut_stream(1, id);
    w.at(1).pg.place.end.value += 5000;
    w.at(1).arranged.slow_start = 15s;
    return w.position(1).end;
}

bool loses(script& w, lsn end) {
    REQUIRE(w.run_until([&] { return w.leader() != 0 && w.position(w.leader()).timeline > 1; }));
    return w.fork(w.leader()) < end;
}

void shut_down(script& w, node_id id, bool host_ends = true) {
    REQUIRE(wait_for(w, w.ask(id, step_down{"an orderly stop", host_ends})).has_value());
    host_ends ? w.power_off(id) : w.stop_daemon(id);
}

}  // namespace

TEST_CASE("R35 a fetch may begin late, and take as long as it advances") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    const lsn end = write_unsent(w);
    w.at(1).arranged.hands_out_in = 6s;
    w.stop_daemon(3);
    w.crash_postmaster(1);
    w.run_for(3s);
    w.start_daemon(3);
    CHECK_FALSE(loses(w, end));
    CHECK_SAFE(w);
}

TEST_CASE("R35 the WAL of a host that has rebooted is fetched without a release") {
    const auto lost = [] {
        script w({2, 1, {}, 1});
        w.create_and_join_all();
        const lsn end = write_unsent(w);
        w.power_off(1);
        w.run_for(1s);
        w.power_on(1);
        return loses(w, end);
    };
    CHECK(holds_and_is_needed(rule::salvages_when_answered, lost));
}

TEST_CASE("R35 the WAL is fetched again if the successor dies before any standby follows it") {
    const auto dies_as = GENERATE(condition::promoting, condition::primary);
    script w({3, 2, {}, 1});
    w.create_and_join_all();
    const lsn end = write_unsent(w);
    w.at(2).pg.slow_promotion = 2s;
    w.cut_stream(2, 3);
    w.crash_postmaster(1);
    REQUIRE(w.run_until([&] { return w.at(2).pg.is == dies_as; }));
    w.run_for(500ms);
    w.crash_postmaster(2);
    w.run_for(8ms);
    w.power_off(2);
    CHECK_FALSE(loses(w, end));
    CHECK_SAFE(w);
}

TEST_CASE("R35 a resume after a crash keeps the writes of the pause") {
    const bool readable = GENERATE(true, false);
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
    const lsn end = write_unsent(w);
    w.at(1).arranged.hands_out_wal = readable;
    w.at(1).arranged.fails_to_start = true;
    w.power_off(1);
    w.power_on(1);
    w.run_for(20s);
    CHECK(wait_for(w, w.ask(1, resume_cluster{})).has_value() == readable);
    if (!readable) CHECK(wait_for(w, w.ask(1, resume_cluster{true})).has_value());
    CHECK(loses(w, end) == !readable);
}

TEST_CASE("R28 commits are held before the stop of a voter that the majority needs") {
    const bool host_ends = GENERATE(true, false);
    const auto acknowledges = [&] {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        shut_down(w, 2, host_ends);
        CHECK_FALSE(w.at(1).pg.commits_wait);
        shut_down(w, 3, host_ends);
        return !w.at(1).pg.commits_wait;
    };
    CHECK(holds_and_is_needed(rule::holds_before_stop, acknowledges));
}

TEST_CASE("R36 the primary is waited for after an orderly shutdown, but not after a power cut") {
    const auto replaced = [](bool in_order) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        w.run_for(2s);
        for (const node_id id : {2U, 3U}) in_order ? shut_down(w, id) : w.power_off(id);
        w.power_off(1);
        for (const node_id id : {2U, 3U}) w.power_on(id);
        if (w.run_until([&] { return w.leader() != 0; }, 4min)) return true;
        CHECK(w.run_until([&] { return w.leader() != 0; }, 70s));
        return false;
    };
    CHECK(replaced(false));
    CHECK(holds_and_is_needed(rule::waits_after_shutdown, [&] { return replaced(true); }));
}

TEST_CASE("R36 a host that is lost while a standby reboots is not waited for") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    w.clients_write = false;
    w.run_for(2s);
    shut_down(w, 2);
    w.run_for(2s);
    w.power_off(1);
    w.power_on(2);
    CHECK(w.run_until([&] { return w.leader() == 2; }, 15s));
}

TEST_CASE("R36 a host that is lost while the daemons of all standbys restart is not waited for") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.clients_write = false;
    w.run_for(2s);
    for (const node_id id : {2U, 3U}) shut_down(w, id, false);
    w.power_off(1);
    for (const node_id id : {2U, 3U}) w.start_daemon(id);
    CHECK(w.run_until([&] { return w.leader() != 0; }, 15s));
}

TEST_CASE("R35 a leader whose promotion failed is not waited for") {
    const timeline_id reached = GENERATE(1U, 2U);
    cluster_state value = agreed();
    value.timelines.push_back({2, 1, lsn{5000}, {1, 1}});
    lone_node n(stored(1, value));
    server_observation seen;
    seen.state = server_state::starting;
    seen.advances = true;
    seen.left = at_lsn(5000, reached);
    n.see(seen);
    n.receive(2, prevote_request{7, at_lsn(5000)});
    REQUIRE(n.last<prevote_answer>(2) != nullptr);
    CHECK(n.last<prevote_answer>(2)->recovers == (reached == 2));
}

TEST_CASE("R15 the old primary stays down to vote if another voter's server is down") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("synchronous", "1"));
    w.at(3).arranged.fails_to_start = true;
    w.crash_postmaster(3);
    w.run_for(15s);
    w.at(1).arranged.slow_start = 12s;
    w.ask(1, switch_over{2});
    CHECK(w.run_until([&] { return w.leader() == 2; }, 1s));
    CHECK_SAFE(w);
}

TEST_CASE("R15 a switchover that needs the old primary's vote does not wait for its start") {
    const unsigned synchronous = GENERATE(0U, 1U);
    script w({2, 0, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.set("synchronous", std::to_string(synchronous)));
    w.run_for(3s);
    w.at(1).arranged.slow_start = 12s;
    w.ask(1, switch_over{2});
    CHECK(w.run_until([&] { return w.leader() == 2; }, 1s));
    CHECK(w.run_until([&] { return w.all_stream() && w.voters() == voter_set{2}; }));
    CHECK_SAFE(w);
}
