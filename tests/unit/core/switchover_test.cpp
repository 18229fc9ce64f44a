// Switchover (R38): the plan, its steps, and deaths in the middle of it.
#include "catch.hpp"
#include "lone_node.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

TEST_CASE("a switchover: the target leads at once, nothing is lost, the old primary follows") {
    for (const bool guard : {false, true}) {
        script_options o;
        o.guard = guard;
        script w(o);
        w.create_and_join_all();
        const auto request = w.ask(1, switch_over{3, {}});
        CHECK(wait_for(w, request).has_value());
        const duration begin = w.now();
        INFO(w.tell());
        REQUIRE(w.run_until([&] { return w.leader() == 3; }, 5s));
        CHECK(w.now() - begin < 500ms);
        REQUIRE(w.run_until([&] { return w.all_stream(); }, 10s));
        CHECK(w.count_said("node_rejoin") == 0);  // no rewind was needed
        CHECK_FALSE(w.value(3).switchover);
        CHECK_SAFE(w);
    }
}

TEST_CASE("switchovers in quick succession: the standbys follow each new primary at once") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    for (const node_id target : {2, 3, 1, 3}) {
        // The primary learns from the next heartbeat that the target is streaming.
        for (int tries = 0; !wait_for(w, w.ask(w.leader(), switch_over{target, {}})); ++tries) {
            REQUIRE(tries < 20);
            w.run_for(50ms);
        }
        REQUIRE(w.run_until([&] { return w.leader() == target; }, 5s));
        const duration promoted = w.now();
        REQUIRE(w.run_until([&] { return w.all_stream() && !w.value(target).switchover; }, 10s));
        INFO("to node " << target << "\n" << w.tell());
        CHECK(w.now() - promoted < 500ms);
    }
    CHECK_SAFE(w);
}

TEST_CASE("R38 a switchover to a standby outside the synchronous set") {
    script_options o;
    o.data = 4;
    o.witnesses = 1;
    o.settings.synchronous = 1;
    script w(o);
    w.create_and_join_all();
    const auto set_at = [&](node_id id) { return w.value(id).sync.value_or(synchronous_set{}); };
    const auto has_settled = [&](node_id id) {
        const synchronous_set set = set_at(id);
        return w.leader() == id && w.all_stream() && set.members.size() == 3 && set.slack() == 1;
    };
    REQUIRE(w.run_until([&] { return has_settled(1); }, 20s));
    w.run_for(2s);
    REQUIRE(set_at(1).members == node_set{1, 2, 3});

    SECTION("adds it to the set without counting it as a holder of earlier commits") {
        REQUIRE(wait_for(w, w.ask(1, switch_over{4, {}})).has_value());
        REQUIRE(w.run_until([&] { return set_at(1).members.contains(4); }, 5s));
        CHECK(set_at(1).slack() == 1);
        CHECK(w.run_until([&] { return has_settled(4); }, 20s));
    }
    SECTION("restores the set if the target is lost halfway") {
        REQUIRE(wait_for(w, w.ask(1, switch_over{4, {}})).has_value());
        REQUIRE(w.run_until([&] { return set_at(2).members.contains(4); }, 5s));
        w.power_off(4);
        CHECK(w.run_until(
            [&] {
                const node_id id = w.leader();
                return id != 0 && set_at(id).members == node_set{1, 2, 3} &&
                       set_at(id).slack() == 1;
            },
            60s));
    }
    SECTION("is refused while too few members of the set could elect it") {
        w.power_off(2);
        w.power_off(3);
        w.run_for(3 * o.settings.heartbeat_interval);
        REQUIRE(set_at(1).members == node_set{1, 2, 3});
        CHECK_FALSE(wait_for(w, w.ask(1, switch_over{4, {}})).has_value());
        CHECK(w.leader() == 1);
    }
    INFO(w.tell());
    CHECK_SAFE(w);
}

TEST_CASE("a switchover is refused with its reason") {
    script w({3, 1, {}, 1});
    w.create_and_join_all();
    CHECK(refused(wait_for(w, w.ask(1, switch_over{4, {}})), "witness"));
    CHECK(refused(wait_for(w, w.ask(1, switch_over{1, {}})), "already the primary"));
    CHECK(refused(wait_for(w, w.ask(1, switch_over{9, {}})), "not a member"));
    CHECK(refused(wait_for(w, w.ask(2, switch_over{3, {}})), "not the leader"));
    w.power_off(3);
    w.run_for(5s);
    CHECK(refused(wait_for(w, w.ask(1, switch_over{3, {}})), "unreachable"));
    CHECK(w.leader() == 1);
    CHECK_SAFE(w);
}

TEST_CASE("two switchovers at once: the second is told of the first") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    const auto first = w.ask(1, switch_over{2, {}});
    const auto second = w.ask(1, switch_over{3, {}});
    CHECK(wait_for(w, first).has_value());
    CHECK(refused(wait_for(w, second), "in progress"));
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 5s));
    CHECK_SAFE(w);
}

TEST_CASE("a switchover whose target falls silent is undone under the old lease") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    const auto request = w.ask(1, switch_over{3, {}});
    REQUIRE(w.run_until([&] { return w.at(1).pg.is == condition::stopped; }, 5s));
    w.cut(3);
    w.run_for(1ms);
    REQUIRE(w.run_until([&] { return w.leader() == 1; }, 10s));
    CHECK(wait_for(w, request).has_value());
    INFO(w.tell());
    CHECK(w.run_until([&] { return !w.value(1).switchover; }, 5s));
    CHECK(w.count_said("switchover_undone") >= 1);
    CHECK(w.count_said("elected") == 0);
    w.heal();
    CHECK(w.run_until([&] { return w.all_stream(); }, 30s));
    CHECK_SAFE(w);
}

TEST_CASE("fault C3: an old primary that is cut off starts again when it is back, or never") {
    for (const bool in_time : {true, false}) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        w.ask(1, switch_over{3, {}});
        REQUIRE(w.run_until([&] { return w.at(1).pg.is == condition::stopped; }, 5s));
        w.cut(1);
        w.run_for(3s);
        INFO("in time: " << in_time << "\n" << w.tell());
        CHECK(w.count_said("switchover_undone", 1) == 1);
        CHECK(w.at(1).pg.is == condition::stopped);
        if (!in_time) REQUIRE(w.run_until([&] { return w.leader() > 1; }, 30s));
        w.heal();
        REQUIRE(w.run_until([&] { return w.leader() != 0 && w.all_stream(); }, 60s));
        CHECK((w.leader() == 1) == in_time);
        CHECK((w.count_said("elected") == 0) == in_time);
        CHECK_SAFE(w);
    }
}

TEST_CASE("R38: an old primary that votes alone needs no other answer to start again") {
    script w({2, 0, {}, 1});
    w.create_and_join_all();
    REQUIRE(w.voters() == voter_set{1});
    w.ask(1, switch_over{2, {}});
    REQUIRE(w.run_until([&] { return w.at(1).pg.is == condition::stopped; }, 5s));
    w.cut(2);
    INFO(w.tell());
    CHECK(w.run_until([&] { return w.leader() == 1; }, 4s));
    CHECK(w.count_said("elected") == 0);
    CHECK_SAFE(w);
}

TEST_CASE(
    "fault C3: the old primary or the target dies at any moment of a switchover: one primary") {
    for (const node_id victim : {1U, 3U})
        for (duration after = 0ms; after < 400ms; after += 10ms) {
            script_options o;
            o.guard = true;
            script w(o);
            w.create_and_join_all();
            w.ask(1, switch_over{3, {}});
            w.run_for(after);
            w.power_off(victim);
            INFO("node " << victim << " after " << after.count() << "\n" << w.tell());
            REQUIRE(w.run_until([&] { return w.leader() != 0; }, 40s));
            w.power_on(victim);
            REQUIRE(w.run_until([&] { return w.all_stream(); }, 60s));
            CHECK_FALSE(w.value(w.leader()).switchover);
            CHECK_SAFE(w);
        }
}

TEST_CASE("R10 after consent the old ballot never leads again") {
    const auto two_primaries = [] {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        std::size_t seen = w.tasks.size();
        w.ask(1, switch_over{3, {}});
        // After its consent the old primary hears nothing of the election.
        bool consented = false;
        w.route = [&](node_id, node_id to, const message& m) -> std::optional<duration> {
            consented |= std::holds_alternative<release>(m);
            if (to == 1 && consented) return std::nullopt;
            return 1ms;
        };
        // A real restart_server removes standby.signal, the simulator's leaves it there.
        const auto remove_signal = [&] {
            for (; seen < w.tasks.size(); ++seen) {
                const auto& [id, task] = w.tasks[seen];
                if (std::holds_alternative<restart_server>(task))
                    w.at(id).pg.standby_signal = false;
            }
            return false;
        };
        w.run_until(remove_signal, 10s);
        return !w.violations.empty();
    };
    CHECK(holds_and_is_needed(rule::new_ballot_after_consent, two_primaries));
}

TEST_CASE("R38: consent lets its target prepare without asking around first") {
    for (const node_id successor : {2U, 4U}) {
        lone_node n(stored(2));
        n.receive(1, n.heartbeat_of(1, 1, 9, true));
        n.see_standby(5000, 1);
        n.forget();
        n.receive(1, release{{1, 1}, successor});
        n.pass(10ms);
        INFO("in favour of node " << successor);
        CHECK((n.last_task<freeze_server>() != nullptr) == (successor == 2));
        CHECK(n.last<prevote_request>(3) == nullptr);
        if (successor != 2) continue;
        n.task_done(true, at_lsn(5000));
        REQUIRE(n.last<prepare>(3) != nullptr);
        // One attempt: after it the others are asked as always (R19).
        n.pass(2s);
        n.see_standby(5000, 0);
        n.pass(2s);
        CHECK(n.last<prevote_request>(3) != nullptr);
    }
}

TEST_CASE("R38: the target answers as soon as it has seen the shutdown checkpoint") {
    lone_node n(stored(2));
    n.receive(1, n.heartbeat_of(1, 1, 9, true));
    n.see_standby(5000, 1);
    n.receive(1, handover_question{77, at_lsn(5100)});
    REQUIRE(n.last<handover_answer>(1) != nullptr);
    CHECK_FALSE(n.last<handover_answer>(1)->ready);
    n.forget();
    // Where the record starts is not beyond it.
    n.see_standby(5100, 1);
    CHECK(n.last<handover_answer>(1) == nullptr);
    n.see_standby(5220, 1);
    REQUIRE(n.last<handover_answer>(1) != nullptr);
    CHECK(n.last<handover_answer>(1)->ready);
    CHECK(n.last<handover_answer>(1)->id == 77);
    n.forget();
    n.see_standby(5220, 1);
    CHECK(n.last<handover_answer>(1) == nullptr);
}

TEST_CASE("R38: the old primary starts when there is somebody to follow, or after a while") {
    for (const bool elected : {true, false}) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        w.run_for(2s);
        w.ask(1, switch_over{3, {}});
        REQUIRE(w.run_until([&] { return w.count_said("released", 1) > 0; }, 5s));
        if (!elected) w.cut(3);
        REQUIRE(w.at(1).pg.is == condition::stopped);
        const auto begun = w.clock(1);
        REQUIRE(w.run_until([&] { return w.at(1).pg.is == condition::standby; }, 2s));
        const duration down = w.clock(1) - begun;
        INFO(w.tell());
        CHECK((down >= 400ms) == !elected);
        if (elected) CHECK(w.leader() == 3);
        w.heal();
        REQUIRE(w.run_until([&] { return w.all_stream(); }, 60s));
        CHECK_SAFE(w);
    }
}

TEST_CASE("R38: aborted at any moment it is undone, or it was too late and is completed") {
    unsigned undone = 0;
    unsigned too_late = 0;
    for (duration after = 0ms; after < 300ms; after += 5ms) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        w.run_for(2s);
        const unsigned elections = w.count_said("elected");
        w.ask(1, switch_over{3, {}});
        w.run_for(after);
        const auto request = w.ask(1, abort_switchover{"ann"});
        const bool accepted = wait_for(w, request).has_value();
        INFO(after.count() << " ns: " << (accepted ? "accepted" : "refused") << "\n" << w.tell());
        REQUIRE(w.run_until(
            [&] { return w.leader() != 0 && !w.value(w.leader()).switchover && w.all_stream(); },
            60s));
        if (accepted) {
            ++undone;
            CHECK(w.leader() == 1);
            CHECK(w.count_said("elected") == elections);
            CHECK(w.at(1).pg.is == condition::primary);
        } else {
            ++too_late;
            CHECK((w.leader() == 3) == (w.count_said("elected") > elections));
        }
        CHECK_SAFE(w);
    }
    CHECK(undone > 3);
    CHECK(too_late > 3);
}

TEST_CASE("R38: nothing to abort, nobody to abort it") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    CHECK(refused(wait_for(w, w.ask(1, abort_switchover{})), "no switchover is in progress"));
    CHECK(refused(wait_for(w, w.ask(2, abort_switchover{})), "not the leader"));
}

TEST_CASE("R38: a person's switchover is carried out where no failover would be") {
    for (const bool manual : {true, false}) {
        script w({3, 0, {}, 1});
        w.create_and_join_all();
        REQUIRE(w.set(manual ? "failover" : "failover_limit", manual ? "manual" : "1/1h"));
        if (!manual) {
            // The limit is reached by a failover to node 2 or 3.
            w.power_off(1);
            REQUIRE(w.run_until([&] { return w.leader() != 0; }, 40s));
            w.power_on(1);
            REQUIRE(w.run_until([&] { return w.all_stream(); }, 60s));
        }
        const node_id from = w.leader();
        const node_id to = from == 3 ? 2 : 3;
        w.run_for(2s);
        CHECK(wait_for(w, w.ask(from, switch_over{to, {}})).has_value());
        INFO(w.tell());
        CHECK(w.run_until([&] { return w.leader() == to; }, 10s));
        CHECK_SAFE(w);
    }
}

TEST_CASE("R38: nothing is handed over to a node that would not stand") {
    lone_node n(stored(2));
    n.receive(1, n.heartbeat_of(1, 1, 9, true));
    n.see_standby(5220, 1);
    n.receive(1, handover_question{77, at_lsn(5100)});
    REQUIRE(n.last<handover_answer>(1) != nullptr);
    CHECK(n.last<handover_answer>(1)->ready);
    n.feed(operator_request{9, step_down{"stops"}});
    n.forget();
    n.receive(1, handover_question{78, at_lsn(5100)});
    REQUIRE(n.last<handover_answer>(1) != nullptr);
    CHECK_FALSE(n.last<handover_answer>(1)->ready);
    CHECK(n.last<handover_answer>(1)->reason == "repld is shutting down");
}

namespace {

plan_switchover planned(node_id to) {
    plan_switchover order;
    order.plan.to = to;
    order.plan.at = 100h;
    order.plan.by = "ann@n1";
    return order;
}

}  // namespace

TEST_CASE("a planned switchover: the second is told of the first, and no other begins") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    CHECK(refused(wait_for(w, w.ask(2, planned(3))), "not the leader"));
    REQUIRE(wait_for(w, w.ask(1, planned(2))).has_value());
    const auto plan = w.value(1).planned;
    REQUIRE(plan);
    CHECK(plan->from == 1);
    CHECK(plan->by == "ann@n1");
    const std::string id = "operation " + std::to_string(plan->id);
    CHECK(refused(wait_for(w, w.ask(1, planned(3))), id));
    CHECK(refused(wait_for(w, w.ask(1, switch_over{3, {}})), id));
    CHECK(refused(wait_for(w, w.ask(1, switch_over{2, {}, plan->id + 1})), id));
    CHECK(refused(wait_for(w, w.ask(1, forget_planned{plan->id + 1})), "no longer scheduled"));
    REQUIRE(wait_for(w, w.ask(1, switch_over{2, {}, plan->id})).has_value());
    REQUIRE(w.run_until([&] { return w.leader() == 2; }, 5s));
    CHECK_FALSE(w.value(2).planned);
    CHECK_SAFE(w);
}

TEST_CASE("a planned switchover outlives a failover, and can be forgotten") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    REQUIRE(wait_for(w, w.ask(1, planned(2))).has_value());
    const nonce id = w.value(1).planned->id;
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.leader() != 0 && w.leader() != 1; }, 30s));
    const node_id leads = w.leader();
    REQUIRE(w.value(leads).planned);
    // Not by the planned successor.
    const node_id other = leads == 2 ? 3 : 2;
    REQUIRE(w.run_until([&] { return w.streams_from(other, leads); }, 30s));
    CHECK(refused(wait_for(w, w.ask(leads, switch_over{other, {}, id})), "already scheduled"));
    REQUIRE(wait_for(w, w.ask(leads, forget_planned{id})).has_value());
    CHECK_FALSE(w.value(leads).planned);
    // Its checks had begun before.
    CHECK(refused(wait_for(w, w.ask(leads, switch_over{other, {}, id})), "no longer scheduled"));
    CHECK_SAFE(w);
}
