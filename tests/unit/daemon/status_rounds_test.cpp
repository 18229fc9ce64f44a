#include "report/status/status_rounds.hpp"

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

using told_ids = std::vector<node_id>;

// Data nodes 1, 2 and 3, and witness 9.
cluster_state three_and_witness() {
    cluster_state s;
    for (const node_id id : {1U, 2U, 3U, 9U}) {
        member m;
        m.id = id;
        m.role = id == 9 ? node_role::witness : node_role::data;
        s.members.push_back(m);
    }
    return s;
}

// Node 1 leads.
node_status word_of(node_id id) {
    node_status s;
    s.id = id;
    s.role = id == 9 ? member_role::witness : id == 1 ? member_role::primary : member_role::standby;
    s.state = "running";
    s.leader = 1;
    s.leads = id == 1;
    s.receive = s.replay = lsn{0x3000000};
    return s;
}

constexpr boot_time first_round{100s};

}  // namespace

TEST_CASE("status rounds: in each interval only those hear the figures who use them") {
    const cluster_state s = three_and_witness();
    const auto then = [&s](node_id id) {
        status_rounds rounds;
        node_status own = word_of(id);
        const told_ids first = rounds.due(own, s, first_round);
        CHECK(first.size() == 3);  // each other member once
        own.receive = own.replay = lsn{0x4000000};
        own.lag_seconds = 1.5;
        own.replay_age_seconds = 2.5;
        own.lease_left_ms = 4000;
        own.paused_ms = 1000;
        return rounds.due(own, s, first_round + 1s);
    };
    CHECK(then(1) == told_ids{2, 3});
    CHECK(then(2) == told_ids{1});
    CHECK(then(9).empty());
}

TEST_CASE("status rounds: everybody hears of a change, once") {
    const cluster_state s = three_and_witness();
    status_rounds rounds;
    node_status own = word_of(2);
    rounds.told_all(own, first_round);
    CHECK(rounds.due(own, s, first_round + 1s) == told_ids{1});
    own.troubles.push_back({"a wrong file", "", {}});
    CHECK(rounds.due(own, s, first_round + 2s) == told_ids{1, 3, 9});
    CHECK(rounds.due(own, s, first_round + 3s) == told_ids{1});
    own.streaming = true;
    CHECK(rounds.due(own, s, first_round + 4s) == told_ids{1, 3, 9});
}

TEST_CASE("status rounds: a lost message is made good") {
    const cluster_state s = three_and_witness();
    status_rounds rounds;
    const node_status own = word_of(2);
    rounds.told_all(own, first_round);
    CHECK(rounds.due(own, s, first_round + status_rest / 2) == told_ids{1});
    CHECK(rounds.due(own, s, first_round + status_rest) == told_ids{1, 3});
    CHECK(rounds.due(own, s, first_round + status_rest + 1s) == told_ids{1});
    CHECK(rounds.due(own, s, first_round + witness_status_rest) == told_ids{1, 3, 9});
    CHECK(rounds.due(own, s, first_round + witness_status_rest + 1s) == told_ids{1});

    status_rounds of_witness;
    const node_status witness = word_of(9);
    of_witness.told_all(witness, first_round);
    CHECK(of_witness.due(witness, s, first_round + witness_status_rest / 2).empty());
    CHECK(of_witness.due(witness, s, first_round + witness_status_rest) == told_ids{1, 2, 3});
    CHECK(of_witness.due(witness, s, first_round + witness_status_rest + 1s).empty());
}

TEST_CASE("status rounds: a node that shares its process pauses longer") {
    CHECK(status_rounds::pause(1s, false) == 1s);
    CHECK(status_rounds::pause(1s, true) == status_rest);
    CHECK(status_rounds::pause(20s, true) == 40s);
}
