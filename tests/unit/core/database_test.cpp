// States of PostgreSQL itself: recovery without end, replay that is delayed or stands still,
// WAL that is gone.
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

template <class Task>
bool gives(const lone_node& n) {
    return !n.tasks.empty() && std::holds_alternative<Task>(n.tasks.back().what);
}

server_observation standby_of(node_id upstream, bool streaming) {
    server_observation seen;
    seen.state = server_state::standby;
    seen.position = at_lsn(5000);
    seen.upstream = upstream;
    seen.streaming = streaming;
    return seen;
}

// Node 2 leads; its server recovers, and `voters` go on answering, for that long.
void recover(lone_node& n, const voter_set& voters, duration d) {
    for (duration passed{}; passed < d && !gives<fence_server>(n); passed += 500ms) {
        n.pass(500ms);
        for (const node_id voter : voters) n.grant_as(voter);
        server_observation seen;
        seen.state = server_state::starting;
        n.see(seen);
    }
}

lone_node following(rejoin_policy policy) {
    cluster_state value = agreed();
    value.settings.rejoin = policy;
    lone_node n(stored(2, value));
    n.receive(1, lone_node::heartbeat_of(1, 1, 1, true));
    return n;
}

}  // namespace

TEST_CASE(
    "fault D1: a recovery that takes longer than recovery_limit ends where another could lead") {
    lone_node n(stored(2));
    n.lead({1, 2, 3});
    recover(n, {1, 3}, 55s);
    CHECK_FALSE(gives<fence_server>(n));
    recover(n, {1, 3}, 10s);
    CHECK(gives<fence_server>(n));
}

TEST_CASE("fault D1: a recovery goes on for as long as it takes where nobody else could lead") {
    lone_node n(stored(2));
    n.lead({2, 3});
    recover(n, {3}, 10min);
    CHECK_FALSE(gives<fence_server>(n));
    CHECK(n.daemon.is_leader());
}

TEST_CASE("a primary whose disk stalls for recovery_limit is fenced if another node could lead") {
    const auto is_fenced = [](const voter_set& answering, duration stall) {
        lone_node n(stored(2));
        n.lead(answering);
        server_observation seen;
        seen.state = server_state::primary;
        seen.position = at_lsn(5000, n.daemon.state()->last_timeline());
        for (; seen.flush_stall < stall && !gives<fence_server>(n); seen.flush_stall += 500ms) {
            n.pass(500ms);
            for (const node_id voter : answering)
                if (voter != n.id)
                    n.grant_as(voter, [&](grant_answer& m) { m.position = seen.position; });
            n.see(seen);
        }
        return gives<fence_server>(n);
    };
    CHECK_FALSE(is_fenced({1, 2, 3}, 55s));
    CHECK(is_fenced({1, 2, 3}, 65s));
    CHECK_FALSE(is_fenced({2, 3}, 10min));
}

TEST_CASE("a primary whose blocking commit rule cannot be changed is fenced after recovery_limit") {
    struct scene {
        voter_set answering{1, 3, 4};  // once the rule is being weakened
        bool streams = false;
        bool loses_session = false;
        int failures = 1000;
    };
    const auto is_fenced = [](scene s, duration how_long) {
        cluster_state value = agreed(5, 2);
        value.settings.synchronous = 1;
        value.sync = synchronous_set{{1, 2, 4}, 2, {}};
        lone_node n(stored(2, value));
        n.campaign({2, 3}, accepted_value{{1, 1}, value});
        n.grant_as(3);
        REQUIRE(gives<set_commit_rule>(n));
        n.task_done(true, at_lsn(5000));
        REQUIRE(gives<promote_server>(n));
        n.task_done(true, at_lsn(5000));
        server_observation seen;
        seen.state = server_state::primary;
        seen.position = at_lsn(6000, n.daemon.state()->last_timeline());
        seen.commits_wait = true;
        seen.rule = commit_rule{{1, 4}, 1};
        if (s.streams) seen.standbys = {{1, lsn{6000}, 1}};
        voter_set answering{1, 3, 4};
        std::size_t finished = 0;
        for (duration passed{}; passed < how_long && !gives<fence_server>(n); passed += 500ms) {
            if (gives<set_commit_rule>(n) && n.tasks.size() > finished) {
                finished = n.tasks.size();
                if (passed > 5s) answering = s.answering;
                const commit_rule rule = n.last_task<set_commit_rule>()->rule;
                const bool ok = s.failures-- <= 0;
                n.task_done(ok, seen.position);
                if (ok) seen.rule = rule;
                if (s.loses_session) seen.rule.reset();
            }
            n.pass(500ms);
            for (const node_id voter : answering)
                n.grant_as(voter, [&](grant_answer& m) { m.position = seen.position; });
            n.see(seen);
        }
        return gives<fence_server>(n);
    };
    CHECK_FALSE(is_fenced({}, 55s));
    CHECK(is_fenced({}, 90s));
    CHECK_FALSE(is_fenced({.streams = true}, 10min));
    CHECK_FALSE(is_fenced({.streams = true, .loses_session = true}, 10min));
    CHECK_FALSE(is_fenced({.answering = {1, 3}}, 10min));
    CHECK_FALSE(is_fenced({.failures = 1}, 10min));
}

TEST_CASE("a start that a shutdown has overtaken is not reported as a failure") {
    const bool deferred = GENERATE(false, true);
    lone_node n = following(rejoin_policy::rewind);
    see_state(n, server_state::stopped);
    n.pass(1s);
    REQUIRE(gives<start_standby>(n));
    server_observation seen;
    seen.state = server_state::stopped;
    seen.start_deferred = deferred;
    n.see(seen);
    n.task_done(false);
    CHECK(std::ranges::count(n.notes, "start_failed", &note::name) == (deferred ? 0 : 1));
}

TEST_CASE("fault D1: each crash has the whole recovery_limit") {
    lone_node n(stored(2));
    n.lead({1, 2, 3});
    for (int crash = 0; crash < 3; ++crash) {
        recover(n, {1, 3}, 40s);
        n.see_primary(6000, n.daemon.state()->last_timeline());
    }
    CHECK_FALSE(gives<fence_server>(n));
}

TEST_CASE("fault D4: a delayed standby does not stand by itself") {
    lone_node n(stored(2));
    server_observation seen = standby_of(1, true);
    seen.held_back = "its replay is delayed by 1h (recovery_min_apply_delay)";
    n.see(seen);
    n.pass(30s);
    CHECK(n.last<prevote_request>(3) == nullptr);
    CHECK(n.daemon.view().why_not_candidate == seen.held_back);
    seen.held_back.clear();
    n.see(seen);
    for (int i = 0; i < 1000 && n.last<prevote_request>(3) == nullptr; ++i) {
        n.pass(10ms);
        if (n.daemon.view().role == election_role::candidate) n.see_standby(5000, 1);
    }
    CHECK(n.last<prevote_request>(3) != nullptr);
}

TEST_CASE("fault D6: a standby whose upstream has lost its WAL is cloned, where that is allowed") {
    server_observation seen = standby_of(1, false);
    seen.wal_gone = true;
    lone_node allowed = following(rejoin_policy::clone);
    allowed.see(seen);
    allowed.pass(10ms);
    const auto* task = allowed.last_task<rejoin_server>();
    REQUIRE(task != nullptr);
    CHECK(task->clone_only);
    CHECK(allowed.daemon.durable().voided != 0);  // R25

    lone_node forbidden = following(rejoin_policy::rewind);
    forbidden.see(seen);
    forbidden.pass(10ms);
    CHECK(forbidden.last_task<rejoin_server>() == nullptr);
    CHECK(forbidden.daemon.view().state.find("must be re-cloned") != std::string::npos);
    const auto outlook = forbidden.daemon.outlook({});
    CHECK(outlook.next == rejoin_outlook::rung::refused);
}

TEST_CASE("WAL that the previous upstream has lost is no reason to clone from the next one") {
    lone_node n = following(rejoin_policy::clone);
    server_observation seen = standby_of(4, false);
    seen.wal_gone = true;
    n.see(seen);
    n.pass(10ms);
    REQUIRE(gives<follow_upstream>(n));
    n.task_done();
    // The delay after a repointing passes without a new observation.
    for (round_number round = 10; round < 16; ++round) {
        n.receive(1, lone_node::heartbeat_of(1, 1, round, true));
        n.pass(500ms);
    }
    CHECK(n.last_task<rejoin_server>() == nullptr);
    seen.upstream = 1;
    n.see(seen);
    n.receive(1, lone_node::heartbeat_of(1, 1, 16, true));
    n.pass(1010ms);
    CHECK(gives<rejoin_server>(n));
}

TEST_CASE("fault D14: a standby that replays no further is started again") {
    lone_node n = following(rejoin_policy::rewind);
    server_observation seen = standby_of(1, true);
    seen.start_again = "its replay is paused, since it has less than the primary";
    n.see(seen);
    n.pass(10ms);
    CHECK(gives<start_standby>(n));
}

TEST_CASE("a standby that needs a restart gets it without a leader, unless it streams") {
    const bool streaming = GENERATE(false, true);
    lone_node n(stored(2, agreed()));
    server_observation seen = standby_of(1, streaming);
    seen.start_again = "replay is waiting for the rest of a WAL record";
    n.see(seen);
    n.pass(10ms);
    CHECK(gives<start_standby>(n) == !streaming);
}

TEST_CASE("R26 a standby that may aim at a dead end is started again, once and not at once") {
    cluster_state value = agreed();
    value.timelines.push_back({3, 1, lsn{5000}, {1, 1}});
    value.timelines.push_back({5, 1, lsn{5000}, {1, 1}});
    server_observation seen = standby_of(1, false);
    // Living; lost with its primary; left out; a stranger's after the cluster's.
    const timeline_id other = GENERATE(5U, 3U, 4U, 6U);
    seen.heard_of = {other};
    seen.position = at_lsn(4000);
    lone_node n(stored(2, value));
    std::uint64_t round = 0;
    const auto stalls = [&](int seconds) {
        for (int i = 0; i < seconds; ++i) {
            n.receive(1, lone_node::heartbeat_of(1, 1, ++round, true));
            n.see(seen);
            n.pass(1s);
        }
    };
    stalls(6);
    CHECK_FALSE(gives<start_standby>(n));
    stalls(3);
    REQUIRE(gives<start_standby>(n) == (other != 5));
    if (other == 5) return;
    n.task_done(true);
    n.forget();
    stalls(30);
    CHECK_FALSE(gives<start_standby>(n));

    // Only a stream that has brought WAL earns it another start.
    for (const bool brings_wal : {false, true}) {
        if (brings_wal) seen.position->end.value += 8;
        seen.streaming = true;
        stalls(2);
        seen.streaming = false;
        stalls(10);
        CHECK(gives<start_standby>(n) == brings_wal);
    }
}

TEST_CASE("B7 a standby that keeps its timeline is started again when another one begins, once") {
    cluster_state value = agreed();
    server_observation seen = standby_of(1, false);
    seen.keeps_timeline = true;
    lone_node same(stored(2, value));
    same.receive(1, lone_node::heartbeat_of(1, 1, 1, true));
    same.see(seen);
    same.pass(10ms);
    CHECK_FALSE(gives<start_standby>(same));

    value.timelines.push_back({3, 1, lsn{5000}, {1, 1}});
    lone_node n(stored(2, value));
    n.receive(1, lone_node::heartbeat_of(1, 1, 1, true));
    n.see(seen);
    n.pass(10ms);
    REQUIRE(gives<start_standby>(n));
    n.task_done(true);
    n.forget();
    n.see(seen);
    n.pass(3s);
    CHECK_FALSE(gives<start_standby>(n));
}
