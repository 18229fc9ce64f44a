#include "policy/advice.hpp"

#include "api/codec.hpp"
#include "catch.hpp"
#include "policy/successors.hpp"
#include "status_fixture.hpp"

using namespace repld;

namespace {

struct advice_fixture : test::status_fixture {
    // The command line to type now; empty: there is none. The hint quotes that one and no other.
    [[nodiscard]] std::string next(std::string_view words) const {
        api::action proposed = api::propose(words);
        const std::string hint = check_action(proposed, snapshot(), "n2");
        const auto line = proposed.waits_for.empty() ? std::optional(proposed.run) : proposed.first;
        std::string quoted = line ? line->quoted() : "";
        CHECK(hint.find("\"replctl ") == (line ? hint.find(quoted) : std::string::npos));
        CHECK(hint.find("\"replctl ") == hint.rfind("\"replctl "));
        return quoted;
    }
    void depend_on_n2() {
        state.settings.synchronous = 1;
        state.sync = synchronous_set{{1, 2}, 1, {}};
    }
    [[nodiscard]] std::vector<node_id> able(handover kind) const {
        return successors(snapshot(), kind);
    }
};

}  // namespace

TEST_CASE_METHOD(advice_fixture, "successors: the best first, and none that could not take over") {
    using ids = std::vector<node_id>;
    state.members[2].priority = 200;
    CHECK(able(handover::planned) == ids{3, 2});
    SECTION("priority 0") {
        state.members[2].priority = 0;
    }
    SECTION("drained") {
        state.members[2].drained = true;
    }
    SECTION("delayed") {
        delay(3);
    }
    SECTION("unreachable") {
        statuses.erase(3);
    }
    SECTION("not synchronous") {
        depend_on_n2();
    }
    SECTION("no guard") {
        statuses[3].takeover->push_back({api::obstacle_cause::guard, "", cause_id::guard});
    }
    CHECK(able(handover::planned) == ids{2});
    CHECK(able(handover::failover) == ids{2});
}

TEST_CASE_METHOD(advice_fixture, "a change of a parameter skips a node that is down") {
    CHECK(next("cluster parameter wal_level logical") ==
          R"("replctl cluster parameter wal_level logical")");
    statuses.erase(3);
    CHECK(next("cluster parameter wal_level logical") ==
          R"("replctl cluster parameter wal_level logical --skip-unavailable")");
}

TEST_CASE_METHOD(advice_fixture, "successors: ranked by all that the core considers") {
    using ids = std::vector<node_id>;
    REQUIRE(able(handover::planned) == ids{2, 3});
    SECTION("replay time") {
        statuses[2].ready.replay_ms = 60000;
    }
    SECTION("slot readiness") {
        statuses[3].ready.slot_readiness = statuses[2].ready.slot_readiness + 1;
    }
    SECTION("refused replication") {
        statuses[1].cannot_follow = statuses[3].cannot_follow = {2};
    }
    CHECK(able(handover::planned) == ids{3, 2});
    CHECK(able(handover::failover) == ids{3, 2});
}

TEST_CASE_METHOD(advice_fixture, "successors: a failover accepts more than a planned handover") {
    SECTION("paused replay") {
        statuses[3].replay_paused = true;
    }
    SECTION("cascaded") {
        statuses[3].upstream = 2;
    }
    SECTION("shutting down") {
        statuses[3].shutting_down = true;
    }
    CHECK(able(handover::planned).size() == 1);
    CHECK(able(handover::failover).size() == 2);
}

TEST_CASE_METHOD(advice_fixture, "advice: a switchover gets its target, or its first step") {
    CHECK(next("standby switchover") == R"("replctl standby switchover --to n2")");
    statuses[2].replay_paused = true;
    CHECK(next("standby switchover") == R"("replctl standby switchover --to n3")");
    delay(3);
    CHECK(next("standby switchover") == R"("replctl standby replay resume" on "n2")");
    state.paused = pause_note{};
    CHECK(next("standby switchover") == R"("replctl cluster resume")");
    state.members[1].priority = 0;
    CHECK(next("standby switchover").empty());
}

TEST_CASE_METHOD(advice_fixture, "advice: only --force passes a failing archiver") {
    statuses[1].troubles = {{.check = cause_id::archiving}};
    CHECK(next("standby switchover").empty());
    CHECK(next("standby switchover --force") == R"("replctl standby switchover --force --to n2")");
}

TEST_CASE_METHOD(advice_fixture, "advice: a restart gets the options that it needs") {
    CHECK(next("cluster restart") == R"("replctl cluster restart")");
    CHECK(next("node service --action restart") ==
          R"("replctl node service --action restart" on "n2")");
    depend_on_n2();
    CHECK(next("cluster restart") == R"("replctl cluster restart")");
    CHECK_FALSE(repair_facts(snapshot(), 2).commits_need_it);
    state.settings.strict = true;
    CHECK(next("cluster restart") == R"("replctl cluster restart --allow-degraded")");
    CHECK(next("node service --action restart") ==
          R"("replctl node service --action restart --force" on "n2")");
    CHECK(repair_facts(snapshot(), 2).commits_need_it);
    CHECK_FALSE(repair_facts(snapshot(), 3).commits_need_it);
}

TEST_CASE_METHOD(advice_fixture, "advice: a restart is not advised while it would be refused") {
    std::string first;
    SECTION("paused replay") {
        statuses[3].replay_paused = true;
        first = R"("replctl standby replay resume" on "n3")";
    }
    SECTION("a pause") {
        state.paused = pause_note{};
        first = R"("replctl cluster resume")";
    }
    SECTION("an operation's pause") {
        state.paused.emplace().work = 7;
    }
    SECTION("a scheduled switchover") {
        state.planned.emplace();
    }
    SECTION("another restart") {
        statuses[1].rolling_restart = 0;
    }
    SECTION("no primary") {
        view.leader = 0;
    }
    SECTION("drained") {
        state.members[2].drained = true;
    }
    SECTION("unreachable") {
        statuses.erase(3);
    }
    SECTION("not streaming") {
        statuses[3].streaming = false;
    }
    SECTION("a failing server") {
        statuses[1].commits->push_back({api::obstacle_cause::no_sessions});
    }
    SECTION("an error in a file") {
        statuses[3].troubles = {{.check = cause_id::files}};
    }
    SECTION("no fit standby") {
        statuses[2].troubles = statuses[3].troubles = {{.check = cause_id::fitness}};
    }
    CHECK(next("cluster restart --pending") == first);
}

TEST_CASE_METHOD(advice_fixture,
                 "advice: a delay does not prevent a restart, nor does what it cures") {
    delay(3);
    statuses[3].streaming = false;
    statuses[2].troubles = {
        {.check = cause_id::fitness, .action = api::propose("cluster restart")}};
    CHECK(next("cluster restart") == R"("replctl cluster restart")");
}

TEST_CASE_METHOD(advice_fixture, "advice: a sentence is added once, also after a trip to a peer") {
    diagnostic found{.hint = "Before.", .action = api::propose("standby switchover")};
    add_advice(found, snapshot());
    diagnostic received = api::decode<diagnostic>(api::encode(found)).value();
    add_advice(received, snapshot());
    CHECK(received == found);
    CHECK(found.hint == R"(Before. Run "replctl standby switchover --to n2".)");
}
