// R16 and R20: the answers that a candidate waits for before it cuts its server off.
#include <algorithm>

#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// Node 2, at 5000, asks the others after the lease of node 1 has run out. Returns the number of
// its question.
nonce ask_for_opinions(lone_node& n) {
    n.pass(5s);
    n.forget();
    for (int i = 0; i < 500 && n.last<prevote_request>(3) == nullptr; ++i) {
        n.see_standby(5000, 0);
        n.pass(10ms);
    }
    REQUIRE(n.last<prevote_request>(3) != nullptr);
    return n.last<prevote_request>(3)->attempt;
}

// Whether node 2 goes on, when these nodes have nothing against it, and cuts its server off.
bool stands_with(const synchronous_set& set, const std::vector<node_id>& in_favour) {
    cluster_state value = agreed();
    value.sync = set;
    lone_node n(stored(2, value));
    prevote_answer opinion;
    opinion.attempt = ask_for_opinions(n);
    opinion.would = opinion.can_serve = true;
    for (const node_id id : in_favour) n.receive(id, opinion);
    n.pass(60ms);
    return n.last_task<freeze_server>() != nullptr;
}

}  // namespace

TEST_CASE("R20 quorum of S: a standby outside of S is no candidate") {
    const auto violated = [] { return stands_with({{1, 4}, 1, {}}, {4, 3}); };
    CHECK(holds_and_is_needed(rule::candidate_in_s, violated));
}

TEST_CASE("R20 quorum of S: a majority of the voters is not enough") {
    const auto violated = [] { return stands_with({{1, 2, 4}, 2, {}}, {3}); };
    CHECK(holds_and_is_needed(rule::sync_quorum, violated));
    CHECK(stands_with({{1, 2, 4}, 2, {}}, {3, 4}));
}

TEST_CASE("R16 not behind: what a node that cannot lead has more of is fetched from it") {
    const auto stays_behind = [] {
        lone_node n(stored(2));
        prevote_answer opinion;
        opinion.attempt = ask_for_opinions(n);
        opinion.reason = "the candidate is behind";
        opinion.position = at_lsn(6000);
        opinion.can_serve = true;
        n.receive(4, opinion);
        const auto* fetch = n.last_task<catch_up>();
        if (fetch == nullptr) return true;
        CHECK(fetch->source == 4);
        n.task_done(true, fetch->target);
        return n.last<prevote_request>(3)->position != at_lsn(6000);
    };
    CHECK(holds_and_is_needed(rule::catches_up, stays_behind));
}

TEST_CASE("a node that is being removed stays a member if it is elected") {
    cluster_state value = agreed(6);
    std::find_if(value.members.begin(), value.members.end(), [](const member& m) {
        return m.id == 2;
    })->leaving = true;
    lone_node n(stored(2));
    n.campaign({2, 3}, accepted_value{{1, 1}, value});
    REQUIRE(n.last<accept>(3) != nullptr);
    CHECK_FALSE(n.last<accept>(3)->value.find(2)->leaving);
}
