// R35: the unsent WAL of a dead primary is fetched before a promotion.
#include <algorithm>

#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

constexpr std::uint64_t end_of_dead = 6000;  // by node 1, when its server died
constexpr std::uint64_t much_unsent = 100ULL << 20U;

// Node 2, which has everything up to 5000, hears of the death and is about to win.
void stand_after_release(lone_node& n, std::optional<wal_position> end = at_lsn(end_of_dead),
                         bool has_consumers = false) {
    server_observation seen;
    seen.state = server_state::standby;
    seen.position = at_lsn(5000);
    seen.upstream = 1;
    seen.streaming = true;
    seen.has_consumers = has_consumers;
    n.see(seen);
    n.receive(1, lone_node::heartbeat_of(1, 1, 1, true));
    n.forget();
    n.receive(1, release{{1, 1}, 0, end});
    for (int i = 0; i < 100 && n.last<prevote_request>(3) == nullptr; ++i) {
        n.see(seen);
        n.pass(10ms);
    }
    REQUIRE(n.last<prevote_request>(3) != nullptr);
    const nonce question = n.last<prevote_request>(3)->attempt;
    n.receive(3, prevote_answer{question, true, "", {1, 1}, {}, {}, {}, false});
    n.pass(60ms);
}

const note* said(const lone_node& n, const std::string& name) {
    for (const note& what : n.notes)
        if (what.name == name) return &what;
    return nullptr;
}

}  // namespace

TEST_CASE("R35 salvage: what the dead primary had not sent is fetched before the election") {
    const auto violated = [] {
        lone_node n(stored(2));
        stand_after_release(n);
        // A node that is only frozen stays where it is.
        const auto* fetch = n.last_task<salvage_wal>();
        if (fetch != nullptr) CHECK((fetch->source == 1 && fetch->target == at_lsn(end_of_dead)));
        n.task_done(true, fetch != nullptr ? fetch->target : at_lsn(5000));
        REQUIRE(n.last<prepare>(3) != nullptr);
        return n.last<prepare>(3)->position < at_lsn(end_of_dead);
    };
    CHECK(holds_and_is_needed(rule::salvages, violated));
}

TEST_CASE("R35 salvage: where nothing is missing nothing is waited for") {
    for (const auto end : {std::optional(at_lsn(5000)), std::optional<wal_position>()}) {
        lone_node n(stored(2));
        stand_after_release(n, end);
        CHECK(n.last_task<salvage_wal>() == nullptr);
        CHECK(n.last_task<freeze_server>() != nullptr);
    }
}

// Node 4 was elected, wrote nothing, and is gone; then the primary before it is heard of again.
TEST_CASE("R35 salvage: nothing is fetched from beyond the place where an election ended it") {
    for (const std::uint64_t fork : {5000U, 5500U}) {
        cluster_state value = agreed();
        value.timelines.push_back({2, 1, lsn{fork}, {1, 1}});
        lone_node n(stored(2, value));
        stand_after_release(n);
        const auto* fetch = n.last_task<salvage_wal>();
        INFO("fork: " << fork);
        CHECK((fetch != nullptr) == (fork > 5000));
        if (fetch != nullptr) CHECK(fetch->target == at_lsn(fork));
    }
}

TEST_CASE("R35 a standby on an earlier timeline waits for a recovery despite late answers") {
    cluster_state value = agreed();
    value.timelines.push_back({2, 1, lsn{5000}, {1, 1}});
    lone_node n(stored(2, value), GENERATE(1U, 2U, 3U, 4U));
    const wal_position end = at_lsn(end_of_dead, 2);
    stand_after_release(n, end);
    prevote_answer old_primary{0, true, "", {1, 1}};
    old_primary.unsent = end;
    old_primary.recovers = true;
    // Node 3 answers at once. The old primary answers 50 ms later, or not at all.
    const auto stands_within = [&](duration limit, bool both_answer) {
        for (duration passed{}; passed < limit && n.tasks.empty(); passed += 50ms) {
            const auto* asked = n.last<prevote_request>(3);
            old_primary.attempt = asked != nullptr ? asked->attempt : 0;
            n.see_standby(5000, 1);
            n.receive(3, prevote_answer{old_primary.attempt, true, "", {1, 1}});
            n.pass(50ms);
            if (both_answer) n.receive(1, old_primary);
        }
        return n.last_task<freeze_server>() != nullptr;
    };
    REQUIRE_FALSE(stands_within(10s, true));
    REQUIRE_FALSE(stands_within(800ms, false));
    SECTION("when it has recovered") {
        old_primary.recovers = false;
        old_primary.position = end;
        old_primary.could_lead = old_primary.can_serve = true;
        CHECK_FALSE(stands_within(1s, true));
    }
    SECTION("but not when it stays silent") {
        CHECK(stands_within(salvage_stall_limit, false));
    }
}

TEST_CASE("R35 a former primary whose start came late still counts as recovering") {
    lone_node n(stored(1));
    server_observation seen;
    seen.left = at_lsn(end_of_dead);
    const auto recovers_a_second_after = [&](server_state state) {
        seen.state = state;
        n.see(seen);
        n.pass(1s);
        n.receive(2, prevote_request{7, at_lsn(5000)});
        return n.last<prevote_answer>(2)->recovers;
    };
    CHECK(recovers_a_second_after(server_state::stopped));
    CHECK(recovers_a_second_after(server_state::starting));
    CHECK_FALSE(recovers_a_second_after(server_state::starting));
}

TEST_CASE("R35 salvage: in synchronous mode the election does not wait for what nobody was told") {
    cluster_state value = agreed();
    value.sync = synchronous_set{{1, 2}, 1, {}};
    lone_node n(stored(2, value));
    stand_after_release(n);
    CHECK(n.last_task<salvage_wal>() == nullptr);
}

TEST_CASE("R35 salvage: in synchronous mode it fetches what a logical consumer may have read") {
    cluster_state value = agreed();
    value.sync = synchronous_set{{1, 2}, 1, {}};
    lone_node n(stored(2, value));
    stand_after_release(n, at_lsn(end_of_dead), true);
    REQUIRE(n.last_task<salvage_wal>() != nullptr);
    CHECK(n.last_task<salvage_wal>()->target == at_lsn(end_of_dead));
}

TEST_CASE("R35 salvage: what cannot be had is done without, once, and people are told") {
    lone_node n(stored(2));
    stand_after_release(n);
    const auto* fetch = n.last_task<salvage_wal>();
    REQUIRE(fetch != nullptr);
    n.feed(server_task_done{n.tasks.back().task, true, "it does not answer", at_lsn(5000)});
    REQUIRE(n.last<prepare>(3) != nullptr);
    CHECK(n.last<prepare>(3)->position == at_lsn(5000));
    REQUIRE(said(n, "salvage_failed") != nullptr);
    CHECK(said(n, "salvage_failed")->text.find("1000B") != std::string::npos);
    // The ballot leads nowhere; the next attempt does not ask the silent host again.
    n.forget();
    for (int i = 0; i < 500 && n.last<prevote_request>(3) == nullptr; ++i) {
        n.see_standby(5000, 0);
        n.pass(10ms);
    }
    REQUIRE(n.last<prevote_request>(3) != nullptr);
    const nonce question = n.last<prevote_request>(3)->attempt;
    n.receive(3, prevote_answer{question, true, "", {1, 1}, {}, {}, {}, false});
    n.pass(60ms);
    CHECK(n.last_task<salvage_wal>() == nullptr);
    CHECK(n.last_task<freeze_server>() != nullptr);
}

TEST_CASE("R35 salvage: more than max_lag that cannot be had is for a person to give up") {
    for (const bool answers : {true, false}) {
        lone_node n(stored(2));
        stand_after_release(n, at_lsn(5000 + much_unsent));
        REQUIRE(n.last_task<salvage_wal>() != nullptr);
        const auto reached = at_lsn(5000 + (answers ? much_unsent : 0));
        n.task_done(true, reached);
        CHECK((n.last<prepare>(3) != nullptr) == answers);
        if (answers) continue;
        CHECK(n.daemon.view().why_not_candidate.find("more than max_lag") != std::string::npos);
        n.see_standby(5000, 0);
        n.feed(operator_request{1, stand_for_election{}});
        REQUIRE_FALSE(n.replies.empty());
        CHECK(n.replies.back().outcome.has_value());
    }
}

TEST_CASE("R35 salvage: nobody with less is told to go first meanwhile") {
    lone_node n(stored(2));
    stand_after_release(n);
    REQUIRE(n.last_task<salvage_wal>() != nullptr);
    n.receive(4, prevote_request{1, at_lsn(5000)});
    REQUIRE(n.last<prevote_answer>(4) != nullptr);
    CHECK(n.last<prevote_answer>(4)->position == at_lsn(end_of_dead));
    CHECK(n.last<prevote_answer>(4)->could_lead);
}

TEST_CASE("R35 salvage: a late release says nothing of a reign that goes on") {
    lone_node n(stored(2));
    n.receive(4, lone_node::accept_of(4, 5, 1, agreed(6, 4)));
    n.task_done(true, at_lsn(5000));
    REQUIRE(n.last<grant_answer>(4)->granted);
    n.receive(1, release{{1, 1}, 0, at_lsn(end_of_dead)});
    n.receive(4, release{{5, 4}, 0, {}});
    n.see_standby(5000, 0);
    CHECK(n.daemon.view().why_not_candidate.empty());
    n.pass(2s);
    CHECK(n.last_task<salvage_wal>() == nullptr);
}

TEST_CASE("R35 salvage: a leader whose server died says where its WAL ends") {
    lone_node n(stored(2));
    n.pass(7s);  // the lease of node 1 runs out
    n.lead({2, 3});
    n.forget();
    server_observation seen;
    seen.state = server_state::orphaned;
    n.see(seen);
    REQUIRE(n.last_task<fence_server>() != nullptr);
    n.task_done(true, at_lsn(7000, n.daemon.state()->last_timeline()));
    REQUIRE(n.last<release>(3) != nullptr);
    CHECK(n.last<release>(3)->end == at_lsn(7000, n.daemon.state()->last_timeline()));
}

TEST_CASE("R35 salvage: a crash loses nothing, and the old primary follows without a rewind") {
    for (const bool answers : {true, false}) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        w.run_for(2s);
        w.at(1).pg.place.end.value += 5000;  // flushed, acknowledged, not sent
        const wal_position end = w.position(1);
        w.at(1).arranged.hands_out_wal = answers;
        w.at(1).arranged.slow_start = 20s;  // it does not come back in time to lead itself
        w.crash_postmaster(1);
        REQUIRE(w.run_until([&] { return w.leader() > 1; }, 20s));
        w.at(1).arranged.slow_start = 0s;
        CHECK((w.fork(w.leader()) >= end.end) == answers);
        CHECK(w.run_until([&] { return w.all_stream(); }, 60s));
        const bool rewound = std::any_of(w.tasks.begin(), w.tasks.end(), [](const auto& t) {
            return std::holds_alternative<rejoin_server>(t.second);
        });
        CHECK(rewound == !answers);
        CHECK_SAFE(w);
    }
}
