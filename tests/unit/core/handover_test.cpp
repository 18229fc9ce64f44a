// The last steps of a switchover (R38), one by one: the acts of the old primary, its successor and
// the other standbys between the shutdown checkpoint and the election.
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// Node 2 leads, hands over to node 1, and has asked whether that one has everything.
struct handing_over {
    lone_node n{stored(2)};
    timeline_id timeline = 0;
    std::uint64_t question = 0;
    voter_set answering;

    explicit handing_over(const std::string& hold_commits = "on", voter_set up = {1, 3})
        : answering(std::move(up)) {
        n.lead({1, 2, 3});
        timeline = n.daemon.state()->last_timeline();
        server_observation seen = n.daemon.server();
        seen.standbys = {{1, lsn{5000}, 1}};
        n.see(std::move(seen));
        agree();
        n.feed(operator_request{6, change_settings{{{"hold_commits", hold_commits}}}});
        agree();
        for (int i = 0; i < 40 && !answering.contains(3); ++i) {
            n.pass(100ms);
            agree();
        }
        n.feed(operator_request{7, switch_over{1, {}}});
        agree();
        REQUIRE(n.last_task<checkpoint_server>() != nullptr);
        n.task_done();
        agree();
        REQUIRE(n.last_task<stop_server>() != nullptr);
        n.task_done(true, at_lsn(6000, timeline));
        REQUIRE(n.last<handover_question>(1) != nullptr);
        question = n.last<handover_question>(1)->id;
        n.forget();
    }
    void agree() {
        for (const node_id voter : answering) n.grant_as(voter);
    }
    void answer(bool ready, std::uint64_t end) {
        handover_answer told;
        told.id = question;
        told.ready = ready;
        told.position = at_lsn(end, timeline);
        if (!ready) told.reason = "it stands at " + to_string(*told.position);
        n.receive(1, told);
    }
};

}  // namespace

TEST_CASE("R38: as long as the target receives, it is waited for") {
    for (const bool receives : {true, false}) {
        handing_over h;
        std::uint64_t end = 5000;
        for (int i = 0; i < 30 && h.n.last_task<restart_server>() == nullptr; ++i) {
            if (receives) end += 10;
            h.answer(false, end);
            h.n.pass(100ms);
            h.agree();
        }
        INFO("receives: " << receives);
        CHECK((h.n.last_task<restart_server>() == nullptr) == receives);
    }
}

TEST_CASE("R38: the server is sealed while the others accept the phase, and consent waits") {
    for (const bool sealed_first : {true, false}) {
        handing_over h;
        h.answer(true, 6120);
        REQUIRE(h.n.last_task<seal_server>() != nullptr);
        const auto first = [&] { sealed_first ? h.n.task_done() : h.agree(); };
        const auto second = [&] { sealed_first ? h.agree() : h.n.task_done(); };
        first();
        INFO("sealed first: " << sealed_first);
        CHECK(h.n.last<release>(1) == nullptr);
        second();
        REQUIRE(h.n.last<release>(1) != nullptr);
        CHECK(h.n.last<release>(1)->successor == 1);
        // R13: it can write nothing any more, and is not certainly dead yet.
        CHECK(h.n.daemon.server().state == server_state::unknown);
    }
}

TEST_CASE("R15: a prepare that arrives before the postmaster has exited waits for the exit") {
    const bool exit_is_reported_first = GENERATE(false, true);
    handing_over h("on", {1});
    h.answer(true, 6120);
    h.n.task_done();
    h.agree();
    REQUIRE(h.n.last<release>(1) != nullptr);
    prepare asked;
    asked.under = {h.n.last<release>(1)->closed.term + 1, 1};
    asked.position = at_lsn(6120, h.timeline);
    h.n.receive(1, asked);
    server_observation seen;
    h.n.see(seen);
    if (exit_is_reported_first) {
        seen.state = server_state::orphaned;
        h.n.see(seen);
        REQUIRE(h.n.last_task<fence_server>() != nullptr);
        h.n.task_done();
    }
    CHECK(h.n.last<promise_answer>(1) == nullptr);
    seen.state = server_state::stopped;
    seen.position = asked.position;
    h.n.see(seen);
    REQUIRE(h.n.last_task<freeze_server>() != nullptr);
    h.n.task_done(true, asked.position);
    REQUIRE(h.n.last<promise_answer>(1) != nullptr);
    CHECK(h.n.last<promise_answer>(1)->promised);
}

TEST_CASE("R42: a rollback has less time to start only if a failover can replace a stalled stop") {
    enum cause { stalls, aborted, times_out, manual_failover };
    const cause why = GENERATE(stalls, aborted, times_out, manual_failover);
    lone_node n(stored(2));
    const auto agree = [&n] {
        for (const node_id voter : {1U, 3U}) n.grant_as(voter);
    };
    n.lead({1, 2, 3});
    server_observation seen = n.daemon.server();
    seen.standbys = {{1, lsn{5000}, 1}};
    n.see(std::move(seen));
    agree();
    if (why == manual_failover)
        n.feed(operator_request{6, change_settings{{{"failover", "manual"}}}});
    agree();
    n.feed(operator_request{7, switch_over{1, why == times_out ? 1s : 0s}});
    agree();
    n.task_done();
    agree();
    REQUIRE(n.last_task<stop_server>() != nullptr);
    if (why == aborted) n.feed(operator_request{8, abort_switchover{}});
    n.task_done(false);
    agree();
    REQUIRE(n.last_task<restart_server>() != nullptr);
    CHECK((n.last_task<restart_server>()->deadline - n.now < 20s) == (why == stalls));
}

TEST_CASE("R38: a server that cannot be sealed is started again as the primary") {
    handing_over h;
    h.answer(true, 6120);
    h.n.task_done(false);
    h.agree();
    CHECK(h.n.last_task<restart_server>() != nullptr);
    CHECK(h.n.last<release>(1) == nullptr);
}

// Cut off, it would acknowledge writes before its daemon holds them (R28).
TEST_CASE("R38: an undone switchover starts the old primary when a majority has answered since") {
    const auto starts_unanswered = [] {
        handing_over h;
        h.n.pass(1900ms);
        h.agree();
        h.n.pass(1s);  // the target was waited for until 2 s
        return h.n.last_task<restart_server>() != nullptr;
    };
    CHECK(holds_and_is_needed(rule::answered_before_start, starts_unanswered));

    for (const bool answered : {true, false}) {
        handing_over h;
        h.n.pass(3s);
        CHECK(h.n.last_task<restart_server>() == nullptr);
        if (answered) h.agree();
        INFO("answered: " << answered);
        CHECK((h.n.last_task<restart_server>() != nullptr) == answered);
        if (answered) continue;
        h.n.pass(3s);
        CHECK(h.n.last_task<restart_server>() == nullptr);
        CHECK(h.n.last_task<fence_server>() != nullptr);
    }
}

TEST_CASE("R38: where commits are not held, an undone switchover waits for nobody") {
    handing_over h("off");
    h.n.pass(2100ms);
    CHECK(h.n.last_task<restart_server>() != nullptr);
}

TEST_CASE("R38: a standby of the old primary is frozen while that one is sealed") {
    using phase = switchover_plan::phase;
    const auto freezes = [](node_id id, phase at, bool asked) {
        cluster_state value = agreed();
        value.switchover = switchover_plan{77, 1, 2, at};
        lone_node n(stored(id, value));
        n.receive(1, n.heartbeat_of(1, 1, 9, true));
        n.see_standby(5220, 1);
        n.receive(1, n.heartbeat_of(1, 1, 10, false));
        if (asked) n.receive(1, handover_question{77, at_lsn(5100)});
        n.pass(20ms);
        if (n.last_task<freeze_server>() == nullptr) return false;
        // Undone: the old primary is up again, and followed.
        n.task_done(true, at_lsn(5220));
        n.receive(1, n.accept_of(1, 1, 11, agreed(6)));
        n.receive(1, n.heartbeat_of(1, 1, 12, true));
        n.see_standby(5220, 0);
        n.pass(3s);
        CHECK(n.last_task<follow_upstream>() != nullptr);
        return true;
    };
    CHECK_FALSE(freezes(2, phase::stopping, false));
    CHECK(freezes(2, phase::stopping, true));  // it has the shutdown checkpoint
    CHECK_FALSE(freezes(4, phase::stopping, false));
    CHECK(freezes(4, phase::handing_over, false));
}

TEST_CASE("a standby that a person has shut down is left to that person for a while") {
    for (const bool by_person : {true, false}) {
        lone_node n(stored(2));
        n.receive(1, n.heartbeat_of(1, 1, 9, true));
        n.see_standby(5000, 1);
        n.forget();
        server_observation seen;
        seen.state = server_state::stopped;
        seen.shut_down_by_person = by_person;
        n.see(seen);
        n.pass(400ms);
        INFO("by a person: " << by_person);
        CHECK((n.last_task<start_standby>() == nullptr) == by_person);
        n.see(seen);
        n.pass(200ms);
        CHECK(n.last_task<start_standby>() != nullptr);
    }
}
