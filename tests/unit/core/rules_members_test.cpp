// R22 to R24: members and voters. Each test shows its rule, and the damage without it.
#include "catch.hpp"
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;

TEST_CASE("R22 joint configuration: old and new voters are named until the change is committed") {
    const auto violated = [] {
        lone_node leader(stored(2));
        leader.lead({2, 3});
        // All five answer: all five shall vote.
        for (int i = 0; i < 5; ++i) {
            for (const node_id id : {1U, 3U, 4U, 5U})
                if (leader.last<accept>(id) != nullptr) leader.grant_as(id);
            for (const send& s : leader.sent)
                if (const auto* a = std::get_if<accept>(&s.body))
                    if (a->value.voters.size() == 5 || a->value.next_voters)
                        return !a->value.next_voters.has_value();
            leader.pass(500ms);
        }
        FAIL("the voters were never changed");
        return false;
    };
    CHECK(holds_and_is_needed(rule::joint_voters, violated));
}

TEST_CASE("R22 joint configuration: no change while those whom the new majority needs are silent") {
    lone_node leader(stored(2));
    leader.lead({2, 3});
    for (int i = 0; i < 20; ++i) {
        leader.grant_as(3);
        leader.pass(500ms);
    }
    CHECK(leader.daemon.state()->voters == voter_set{1, 2, 3});
    CHECK_FALSE(leader.daemon.state()->next_voters.has_value());
}

TEST_CASE("R23 an odd number: the second data node does not vote, the third brings both in") {
    const auto violated = [] {
        script w({3, 0, {}, 1});
        w.create();
        w.join(2);
        w.run_for(5s);
        REQUIRE(w.voters() == voter_set{1});
        w.join(3);
        w.run_for(5s);
        return w.voters() != voter_set{1, 2, 3};
    };
    CHECK(holds_and_is_needed(rule::odd_voters, violated));
}

TEST_CASE("R24 identity: messages of another installation with a member's id are dropped") {
    const auto violated = [] {
        lone_node witness(stored(3));
        envelope other = lone_node::from(1);
        other.identity = 666;
        witness.receive(other, lone_node::heartbeat_of(1, 1, 1));
        return witness.last<grant_answer>(1) != nullptr;
    };
    CHECK(holds_and_is_needed(rule::identity, violated));
}

TEST_CASE("R24 identity: a daemon on another machine than its state's says and answers nothing") {
    const auto violated = [] {
        durable_state disk = stored(3);
        disk.machine_id = "the machine that this directory was copied from";
        lone_node witness(disk);
        witness.receive(2, prepare{{5, 2}, 77, at_lsn(5000), 0});
        return witness.last<promise_answer>(2) != nullptr;
    };
    CHECK(holds_and_is_needed(rule::identity, violated));
}

TEST_CASE("R24 identity: other clusters and other system identifiers are not heard") {
    lone_node witness(stored(3));
    envelope other = lone_node::from(1);
    other.cluster = "test";
    witness.receive(other, lone_node::heartbeat_of(1, 1, 1));
    other = lone_node::from(1);
    other.system_identifier = 1;
    witness.receive(other, lone_node::heartbeat_of(1, 1, 1));
    other = lone_node::from(3);  // itself
    witness.receive(other, release{{1, 3}});
    // It asks others for their memory of it (R24), and answers nobody.
    for (const send& s : witness.sent) CHECK(std::holds_alternative<readmit_request>(s.body));
}

TEST_CASE("R24 identity: a round that was refused in one cluster is not heard in the next one") {
    cluster_state without = agreed(6);
    without.members.erase(without.members.begin() + 1);
    lone_node n(stored(2, without));
    n.pass(1s);
    server_observation seen;
    seen.state = server_state::unknown;
    n.see(seen);
    // Of a leader that has not heard of the removal.
    n.receive(4, lone_node::accept_of(4, 9, 1, agreed(5, 4)));
    REQUIRE(n.last<grant_answer>(4) != nullptr);
    n.feed(operator_request{7, enter_cluster{"other", 4712}});
    REQUIRE(n.daemon.state() == nullptr);
    n.forget();
    seen.state = server_state::stopped;
    n.see(seen);
    CHECK(n.tasks.empty());
    CHECK(n.last<grant_answer>(4) == nullptr);
    CHECK(n.daemon.state() == nullptr);
}

TEST_CASE("R24 lost state: a message of a peer whose state went back is dropped") {
    const auto violated = [] {
        lone_node witness(stored(3));
        envelope peer = lone_node::from(2);
        peer.boot = 4;
        peer.generation = 20;
        witness.receive(peer, prevote_request{1, at_lsn(5000)});
        REQUIRE(witness.last<prevote_answer>(2) != nullptr);
        witness.forget();
        peer.boot = 5;
        peer.generation = 12;
        witness.receive(peer, prevote_request{2, at_lsn(5000)});
        return witness.last<prevote_answer>(2) != nullptr;
    };
    CHECK(holds_and_is_needed(rule::generation, violated));
}

TEST_CASE("R24 lost state: a question that newer messages have overtaken is answered") {
    lone_node witness(stored(3));
    envelope peer = lone_node::from(2);
    peer.generation = 20;
    witness.receive(peer, prevote_request{1, at_lsn(5000)});
    peer.generation = 19;
    witness.receive(peer, prevote_request{2, at_lsn(5000)});
    REQUIRE(witness.last<prevote_answer>(2) != nullptr);
    CHECK(witness.last<prevote_answer>(2)->attempt == 2);
    witness.receive(peer, prepare{{5, 2}, 77, at_lsn(5000), 0});
    CHECK(witness.last<promise_answer>(2) == nullptr);
}

TEST_CASE("R24 lost state: a voter of which a peer remembers more promises nothing") {
    const auto violated = [] {
        lone_node witness(stored(3));
        envelope peer = lone_node::from(2);
        peer.remembers = 500;
        witness.receive(peer, prepare{{5, 2}, 77, at_lsn(5000), 0});
        return witness.last<promise_answer>(2)->promised;
    };
    CHECK(holds_and_is_needed(rule::generation, violated));
}

TEST_CASE("R24 lost state: a generation that a crash could undo is told to nobody") {
    lone_node witness(stored(3));
    witness.hold_disk();
    witness.receive(2, prepare{{5, 2}, 77, at_lsn(5000), 0});
    witness.receive(4, prevote_request{1, at_lsn(5000)});
    std::uint64_t before = 0;
    for (const send& s : witness.sent)
        if (s.to == 4) before = s.from.generation;
    witness.release_disk();
    std::uint64_t after = 0;
    for (const send& s : witness.sent)
        if (s.to == 2) after = s.from.generation;
    CHECK(before < witness.daemon.durable().generation);
    CHECK(after == witness.daemon.durable().generation);
}

TEST_CASE("R25 a promise of a member whose data went back does not count for S, and says so") {
    const auto counts = [] {
        cluster_state value = agreed();
        value.sync = synchronous_set{{1, 2, 4}, 2, {}};
        durable_state durable = stored(2, value);
        durable.voided = 77;
        lone_node n(durable);
        n.pass(10s);
        // The leader consents to node 4, so that this node does not stand itself.
        n.receive(1, lone_node::heartbeat_of(1, 1, 1));
        n.receive(1, release{{1, 1}, 4});
        n.receive(4, prepare{{5, 4}, 9, at_lsn(9000), 0});
        n.task_done(true, at_lsn(5000));
        const auto* answer = n.last<promise_answer>(4);
        return answer != nullptr && answer->promised && answer->voided == 0;
    };
    CHECK(holds_and_is_needed(rule::void_in_s, counts));
}

namespace {

// S has shrunk to node 1 alone; then its whole host, data and state, comes back as it was before.
struct restored_primary {
    script w{options()};
    lsn standby_has{};

    static script_options options() {
        script_options o;
        o.data = 2;
        o.witnesses = 1;
        o.guard = true;
        o.settings.synchronous = 1;
        o.settings.degrade_delay = 2s;
        return o;
    }

    restored_primary() {
        w.create_and_join_all();
        w.run_for(2s);
        const durable_state disk = w.at(1).disk.content;
        const auto data = static_cast<const sim::data_image&>(w.at(1).pg);
        w.run_for(2s);
        w.cut(1, 2);
        w.run_for(10s);
        REQUIRE(w.value(1).sync);
        REQUIRE(w.value(1).sync->members == node_set{1});
        standby_has = w.position(2).end;
        w.power_off(1);
        w.put_back(1, disk, data);
        REQUIRE(data.place.end < standby_has);
        w.heal();
        w.power_on(1);
        // The standby tells its memory, and is gone.
        REQUIRE(w.run_until([this] { return w.count_said("state_readmitted", 1) == 1; }, 30s));
        w.cut(2);
        w.run_for(60s);
    }
};

}  // namespace

TEST_CASE("R24, R25 a restored primary is not elected while a standby may have more") {
    const rule_off unaided(rule::confirmed_wal_required);
    const auto loses = [] {
        restored_primary c;
        return c.w.leader() == 1;
    };
    CHECK(holds_and_is_needed(rule::unsure_asks_everybody, loses));
}

TEST_CASE(
    "R24, R25 a restored primary fetches what a standby outside of S has more of, and leads") {
    restored_primary c;
    INFO(c.w.tell());
    CHECK(c.w.leader() == 0);
    CHECK(c.w.count_said("state_readmitted", 1) == 1);
    CHECK(c.w.core(1).durable().data_unsure);
    c.w.heal();
    REQUIRE(c.w.run_until([&] { return c.w.leader() == 1; }, 30s));
    INFO(c.w.tell());
    CHECK(c.w.fork(1) >= c.standby_has);
    CHECK_FALSE(c.w.core(1).durable().data_unsure);
    REQUIRE(c.w.run_until([&] { return c.w.all_stream(); }, 60s));
    CHECK_SAFE(c.w);
}

TEST_CASE("R24, R25 a person does without a data node that never comes back") {
    restored_primary c;
    c.w.ask(1, stand_for_election{false});
    c.w.run_for(61s);
    CHECK(c.w.leader() == 0);
    // R54: the voters know of commits that it lacks.
    c.w.ask(1, stand_for_election{true});
    c.w.run_for(61s);
    CHECK(c.w.leader() == 0);
    c.w.ask(1, stand_for_election{true, true});
    CHECK(c.w.run_until([&] { return c.w.leader() == 1; }, 30s));
    CHECK_SAFE(c.w);
}

TEST_CASE("R24 a host that is restored is noticed though its state file is what it was") {
    const auto unnoticed = [] {
        script w(restored_primary::options());
        w.create_and_join_all();
        w.run_for(60s);
        const durable_state disk = w.at(1).disk.content;
        const auto data = static_cast<const sim::data_image&>(w.at(1).pg);
        w.run_for(15s);
        w.power_off(1);
        w.put_back(1, disk, data);
        w.power_on(1);
        w.run_for(30s);
        return w.count_said("state_went_back", 1) == 0;
    };
    CHECK(holds_and_is_needed(rule::generation_keeps_growing, unnoticed));
}

TEST_CASE("R24, R25 whoever follows another leader is unsure no more") {
    durable_state disk = stored(2);
    disk.data_unsure = true;
    lone_node n(disk);
    CHECK(n.daemon.durable().data_unsure);
    n.receive(1, lone_node::heartbeat_of(1, 1, 1, true));
    CHECK_FALSE(n.daemon.durable().data_unsure);
}
