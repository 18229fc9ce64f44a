// A witness that many clusters share is left out of most rounds, unless it is needed.
#include "core/few_rounds.hpp"

#include "catch.hpp"
#include "lone_node.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// Node 2 leads, node 1 is a data node, node 3 the witness. The interval is 1 s.
class leader_of_three {
public:
    leader_of_three() : node(stored(2)) {
        node.lead({1, 2, 3});
        pass(5s);
    }

    // Returns the number of rounds that node 3 got.
    std::size_t pass(duration time) {
        std::size_t heard = 0;
        for (; time > 0s; time -= 10ms) {
            node.pass(10ms);
            for (; seen_ < node.sent.size(); ++seen_) {
                const auto sent = node.sent[seen_];
                if (sent.to == 3) ++heard;
                if (answers.contains(sent.to)) answer(sent.to, sent.body);
            }
        }
        return heard;
    }

    lone_node node;
    voter_set answers{1, 3};

private:
    void answer(node_id from, const message& asked) {
        grant_answer told;
        told.granted = true;
        told.figure = node.daemon.state()->settings.lease_duration;
        told.wants_few_rounds = from == 3;
        if (const auto* a = std::get_if<accept>(&asked)) {
            told.under = told.accepted_under = a->under;
            told.round = a->round;
            told.version = a->value.version;
        } else if (const auto* beat = std::get_if<heartbeat>(&asked)) {
            told.under = told.accepted_under = beat->under;
            told.round = beat->round;
            told.version = node.daemon.state()->version;
        } else {
            return;
        }
        node.receive(from, told);
    }

    std::size_t seen_ = 0;
};

}  // namespace

TEST_CASE("a witness of many clusters gets every fourth heartbeat while others are a majority") {
    leader_of_three n;
    CHECK(n.pass(20s) == 5);
    REQUIRE(n.node.daemon.lease_end().has_value());
}

TEST_CASE("the grant of a witness of many clusters outlasts the time between its heartbeats") {
    const auto between = [](duration lease, duration interval) {
        cluster_settings s;
        s.lease_duration = lease;
        s.heartbeat_interval = interval;
        return few_rounds_interval(s);
    };
    CHECK(between(3s, 1s) == 2s);
    CHECK(between(2s, 400ms) == 1200ms);
    CHECK(between(60s, 1s) == 4s);
}

TEST_CASE("a witness of many clusters counts as reached between its heartbeats") {
    leader_of_three n;
    for (int i = 0; i < 100; ++i) {
        n.pass(100ms);
        REQUIRE(n.node.daemon.view().reached == 3);
    }
}

TEST_CASE("a witness of many clusters that does not answer gets every heartbeat") {
    leader_of_three n;
    n.answers = {1};
    n.pass(6s);
    CHECK(n.node.daemon.view().reached == 2);
    CHECK(n.pass(10s) == 10);
}

TEST_CASE("a witness of many clusters is asked at once when a round finds no majority without it") {
    for (const auto rounds_before : {0s, 1s, 2s, 3s}) {
        leader_of_three n;
        n.pass(rounds_before);
        n.answers = {3};
        // The lease of 6 s and the hold of commits after two rounds count from the last majority.
        for (int i = 0; i < 400; ++i) {
            n.pass(10ms);
            REQUIRE(*n.node.daemon.lease_end() > n.node.now + 4s);
        }
        CHECK(n.pass(20s) >= 20);
    }
}

TEST_CASE("a witness of many clusters gets a round for whose answers somebody waits") {
    // With rare heartbeats, and whichever round came last.
    for (const auto later : {0s, 12s}) {
        script_options o{.data = 2, .witnesses = 1, .guard = true};
        o.settings.lease_duration = 40s;
        o.settings.heartbeat_interval = 12s;
        script w(o);
        w.create_and_join_all();
        w.run_for(30s + later);
        w.stop_daemon(2);
        w.ask(1, step_down{"the daemon is restarted"});
        w.run_for(4s);
        CHECK(w.count_said("fence") == 0);
        CHECK_SAFE(w);
    }
}
