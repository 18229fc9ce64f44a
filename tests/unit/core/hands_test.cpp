// Acts of people while the core is at work: a pause, a server stopped by hand, a setting emptied by
// hand, a lease made shorter.
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

cluster_state paused_value(version_number version, node_id leader) {
    cluster_state value = agreed(version, leader);
    value.paused = pause_note{"ann", "maintenance", {}};
    return value;
}

void see_stopped(lone_node& n) {
    server_observation seen;
    seen.state = server_state::stopped;
    n.see(seen);
}

template <class Task>
bool runs(const lone_node& n) {
    return !n.tasks.empty() && std::holds_alternative<Task>(n.tasks.back().what);
}

// Answers until a candidate has asked; `newer` travels with the opinion of node 3.
void tell_opinion(lone_node& n, const accepted_value& newer) {
    n.forget();
    for (int i = 0; i < 2000 && n.last<prevote_request>(3) == nullptr; ++i) {
        n.pass(10ms);
        if (n.daemon.view().role == election_role::candidate)
            n.see_standby(5000, n.daemon.server().upstream);
    }
    REQUIRE(n.last<prevote_request>(3) != nullptr);
    prevote_answer answer;
    answer.attempt = n.last<prevote_request>(3)->attempt;
    answer.would = true;
    answer.promised = {1, 1};
    answer.newer = newer;
    n.receive(3, answer);
    n.pass(400ms);
}

void done(script& w, std::uint64_t request) {
    REQUIRE(w.run_until([&] { return w.answer(request) != nullptr; }, 10s));
    CHECK(w.answer(request)->has_value());
}

}  // namespace

// --- pause --------------------------------------------------------------------------------------

TEST_CASE("R34 a server that is stopped in a pause stays stopped until the cluster is resumed") {
    lone_node n(stored(2, paused_value(5, 1)));
    see_stopped(n);
    n.pass(5s);
    CHECK(n.tasks.empty());
    SECTION("and its daemon may end") {
        n.feed(operator_request{1, step_down{"the daemon is asked to end"}});
        CHECK(n.replies.size() == 1);
    }
    SECTION("by its leader") {
        n.receive(1, lone_node::accept_of(1, 1, 1, agreed(6)));
        CHECK(runs<start_standby>(n));
    }
    SECTION("by force, here") {
        n.feed(operator_request{1, resume_cluster{true}});
        CHECK(runs<start_standby>(n));
    }
    SECTION("by force, elsewhere") {
        n.receive(4, fenced{{1, 1}, true});
        n.pass(10ms);
        CHECK(runs<start_standby>(n));
    }
}

TEST_CASE(
    "R34 a daemon ends in a pause although its data directory is away, and waits without one") {
    for (const bool paused : {true, false}) {
        lone_node n(stored(2, paused ? paused_value(5, 1) : agreed()));
        see_stopped(n);
        if (!n.tasks.empty()) n.task_done();
        server_observation nothing;
        nothing.reason = "could not stat its data directory";
        REQUIRE(nothing.state == server_state::unknown);
        n.see(nothing);
        n.feed(operator_request{1, step_down{"the daemon is asked to end"}});
        CHECK(n.replies.size() == (paused ? 1 : 0));
    }
}

TEST_CASE("R34 after a start of its daemon a pause is believed when a majority has answered once") {
    for (const bool guard : {true, false}) {
        // Resumed by force elsewhere, the node that was paused is cut off and knows nothing of it.
        const auto two_primaries = [guard] {
            script_options o;
            o.guard = guard;
            script w(o);
            w.create_and_join_all();
            done(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
            w.run_for(1s);
            w.cut(1);
            w.restart_daemon(1);
            w.run_for(30s);
            done(w, w.ask(2, resume_cluster{true}));
            w.run_for(30s);
            CHECK(w.count_said("elected") > 0);
            return w.writable().size() > 1;
        };
        CHECK(holds_and_is_needed(rule::pause_confirmed, two_primaries));
    }
}

TEST_CASE("R34 a daemon that dies before its pause was confirmed leaves its server to the guard") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    done(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
    w.run_for(1s);
    w.cut(1);
    w.restart_daemon(1);
    w.run_for(1s);
    REQUIRE(w.at(1).guard.armed);
    const boot_time deadline = *w.at(1).guard.armed;
    // However often it is started again, it gets no more time.
    for (int i = 0; i < 10; ++i) {
        w.restart_daemon(1);
        w.run_for(1s);
        CHECK(w.at(1).guard.armed == deadline);
        CHECK_FALSE(w.core(1).lease_end());
    }
    w.stop_daemon(1);
    w.run_for(10s);
    CHECK(w.at(1).pg.is == condition::stopped);
    CHECK_SAFE(w);
}

TEST_CASE("R34 in a maintenance all daemons start again together, and the pause goes on") {
    script_options o;
    o.guard = true;
    script w(o);
    w.create_and_join_all();
    done(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
    w.run_for(1s);
    for (const node_id id : {1U, 2U, 3U}) w.restart_daemon(id);
    w.run_for(60s);
    INFO(w.tell());
    CHECK(w.at(1).pg.is == condition::primary);
    CHECK_FALSE(w.at(1).guard.armed);
    w.cut(1);
    w.run_for(60s);
    CHECK(w.at(1).pg.is == condition::primary);
    CHECK_SAFE(w);
}

TEST_CASE("R34 the paused leader resumes although only others know of its pause") {
    // Node 2 led under ballot 2.2 and proposed a pause; it crashed before its own write.
    durable_state disk = stored(2, agreed(5, 2));
    disk.promise.to = {2, 2};
    disk.accepted->under = {2, 2};
    disk.own_term = 2;
    lone_node n(disk);
    tell_opinion(n, {{2, 2}, paused_value(6, 2)});
    REQUIRE(n.daemon.state()->paused == std::nullopt);
    REQUIRE_FALSE(n.daemon.is_leader());
    n.feed(operator_request{1, resume_cluster{}});
    REQUIRE(n.replies.size() == 1);
    CHECK(n.replies[0].outcome.has_value());
    REQUIRE(n.last<fenced>(3) != nullptr);
    CHECK(n.last<fenced>(3)->closed == ballot{2, 2});
}

TEST_CASE("R34 resume by force names the leader whose pause others know of") {
    lone_node n(stored(2));
    tell_opinion(n, {{7, 4}, paused_value(6, 4)});
    n.feed(operator_request{1, resume_cluster{true}});
    REQUIRE(n.replies.size() == 1);
    CHECK(n.replies[0].outcome.has_value());
    REQUIRE(n.last<fenced>(3) != nullptr);
    CHECK(n.last<fenced>(3)->closed == ballot{7, 4});
}

TEST_CASE("R28 held commits are released by no change that a majority has not accepted") {
    using what = decltype(operator_request::what);
    const what change =
        GENERATE(as<what>{}, pause_cluster{}, change_settings{{{"hold_commits", "off"}}},
                 change_settings{{{"heartbeat_interval", "2s"}}});
    lone_node n(stored(2));
    n.lead({1, 2, 3});
    const auto agree = [&n] {
        for (const node_id voter : {1U, 3U}) n.grant_as(voter);
    };
    for (int i = 0; i < 3; ++i) agree();
    n.pass(2200ms);
    REQUIRE(runs<set_commit_rule>(n));
    REQUIRE(n.last_task<set_commit_rule>()->rule.hold);
    n.task_done();
    n.feed(operator_request{7, change});
    n.pass(200ms);
    REQUIRE(n.replies.empty());
    CHECK(n.last_task<set_commit_rule>()->rule.hold);
    agree();
    n.pass(10ms);
    CHECK_FALSE(n.last_task<set_commit_rule>()->rule.hold);
}

TEST_CASE("R28 commits are held while the beginning of synchronous mode finds no majority") {
    lone_node n(stored(2));
    n.lead({1, 2, 3});
    for (int i = 0; i < 3; ++i)
        for (const node_id voter : {1U, 3U}) n.grant_as(voter);
    n.feed(operator_request{7, change_settings{{{"synchronous", "1"}}}});
    const auto begins = [&n] {
        const auto* sent = n.last<accept>(1);
        return sent != nullptr && sent->value.sync.has_value();
    };
    // R57: it begins once the server has shown that it has no list of its own.
    server_observation seen;
    seen.state = server_state::primary;
    seen.position = at_lsn(5000, n.daemon.state()->last_timeline());
    seen.rule = commit_rule{};
    n.see(seen);
    for (int i = 0; i < 5 && !begins(); ++i) n.grant_as(1);
    // The first value with a synchronous set is on its way, and nobody answers any more.
    REQUIRE(begins());
    n.pass(2200ms);
    REQUIRE(runs<set_commit_rule>(n));
    CHECK(n.last_task<set_commit_rule>()->rule.hold);
    n.task_done();
    // With the majority the synchronous rule comes, and takes the place of the hold.
    for (const node_id voter : {1U, 3U}) n.grant_as(voter);
    n.pass(10ms);
    REQUIRE(runs<set_commit_rule>(n));
    CHECK_FALSE(n.last_task<set_commit_rule>()->rule.hold);
    CHECK_FALSE(n.last_task<set_commit_rule>()->rule.owners);
}

// --- settings -----------------------------------------------------------------------------------

TEST_CASE("R8 a lease is made shorter only when the last answered round is young enough for it") {
    cluster_state value = agreed();
    value.settings.lease_duration = 60s;
    value.settings.heartbeat_interval = 10s;
    lone_node n(stored(2, value));
    n.lead({2, 3});
    n.grant_as(3);
    n.pass(8s);
    n.forget();
    n.feed(operator_request{
        1, change_settings{{{"heartbeat_interval", "400ms"}, {"lease_duration", "2s"}}}});
    n.pass(20ms);
    CHECK(n.daemon.view().state == "holds the lease");
    CHECK(n.replies.empty());
    SECTION("a round is asked for at once, and its answer lets it pass") {
        REQUIRE(n.last<heartbeat>(3) != nullptr);
        n.grant_as(3);
        n.grant_as(3);
        REQUIRE(n.replies.size() == 1);
        CHECK(n.replies[0].outcome.has_value());
        CHECK(n.daemon.view().state == "holds the lease");
        CHECK(n.daemon.lease_end().value_or(n.now) <= n.now + 2s);
    }
    SECTION("voters that do not answer in time keep the lease as it is, and the person is told") {
        n.pass(3s);
        REQUIRE(n.replies.size() == 1);
        CHECK_FALSE(n.replies[0].outcome.has_value());
        CHECK(n.daemon.view().state == "holds the lease");
    }
}

// --- synchronous_standby_names
// --------------------------------------------------------------------

TEST_CASE(
    "R20 names that another hand emptied are noticed: S asks for all, and they are set again") {
    cluster_state value = agreed(5, 2);
    value.settings.synchronous = 1;
    value.sync = synchronous_set{{1, 2, 4}, 2, {}};
    value.members[0].priority = 100;
    lone_node n(stored(2, value));
    n.campaign({2, 3}, accepted_value{{1, 1}, value});
    n.grant_as(3);
    REQUIRE(runs<set_commit_rule>(n));
    n.task_done(true, at_lsn(5000));
    REQUIRE(runs<promote_server>(n));
    n.task_done(true, at_lsn(5000));
    const auto see = [&n](bool commits_wait) {
        server_observation seen;
        seen.state = server_state::primary;
        seen.position = at_lsn(6000, n.daemon.state()->last_timeline());
        seen.standbys = {{1, lsn{6000}, 1}, {4, lsn{6000}, 1}};
        seen.commits_wait = commits_wait;
        seen.rule = commits_wait ? commit_rule{{1, 4}, 1} : commit_rule{};
        n.see(seen);
    };
    // Until the three steps have come to their end.
    for (int i = 0; i < 50; ++i) {
        see(true);
        n.grant_as(3);
        if (runs<set_commit_rule>(n)) {
            n.task_done(true, at_lsn(6000, n.daemon.state()->last_timeline()));
            n.tasks.clear();
        }
        n.pass(10ms);
    }
    REQUIRE(n.daemon.state()->sync->quorum == 2);
    n.forget();
    n.notes.clear();
    see(false);
    n.grant_as(3);
    CHECK(n.daemon.state()->sync->quorum == 3);
    n.pass(10ms);
    see(false);
    CHECK(runs<set_commit_rule>(n));
    const bool told = std::any_of(n.notes.begin(), n.notes.end(), [](const note& said) {
        return said.name == "synchronous_names_emptied";
    });
    CHECK(told);
}

TEST_CASE("R34 a resume is agreed on although the primary has died in the pause") {
    for (duration after = 0ms; after < 300ms; after += 20ms) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        done(w, w.ask(1, pause_cluster{{"ann", "", {}}}));
        w.crash_postmaster(1);
        w.run_for(2s + after);
        done(w, w.ask(1, resume_cluster{}));
        REQUIRE(w.run_until([&] { return w.leader() != 0 && w.all_stream(); }, 60s));
        CHECK_FALSE(w.value(w.leader()).paused);
        CHECK_SAFE(w);
    }
}
