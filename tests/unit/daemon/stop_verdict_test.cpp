// Whether a host may go down.
#include "report/whatif/stop_verdict.hpp"

#include "catch.hpp"
#include "operations/reservation.hpp"
#include "status_fixture.hpp"

using namespace repld;

namespace {

// n3 has no vote.
struct stop_fixture : test::status_fixture {
    using reasons = std::vector<api::stop_reason>;
    using enum api::stop_reason;
    std::map<node_id, api::reservation_response> reservations;

    stop_fixture() {
        state.settings.synchronous = 1;
        state.sync = synchronous_set{{1, 2, 3}, 2, {}};
        state.timelines = {{.timeline = 1}};
        for (const node_id id : {1U, 2U, 3U}) {
            readiness& ready = statuses[id].ready;
            ready.position = wal_position{1, statuses[id].receive};
            ready.is_primary = id == 1;
            ready.streams_from = statuses[id].upstream;
        }
    }
    member& node(node_id id) { return *std::ranges::find(state.members, id, &member::id); }
    void remove(node_id id) {
        std::erase_if(state.members, [id](const member& m) { return m.id == id; });
        statuses.erase(id);
        if (state.sync->members.erase(id) != 0) --state.sync->quorum;
    }
    [[nodiscard]] stop_facts facts() const {
        stop_facts made{{{{}, state}}, statuses, reservations};
        for (const auto& [id, status] : statuses) made.input.nodes[id] = status.ready;
        return made;
    }
    [[nodiscard]] reasons why_not(node_id id, stop_kind kind = stop_kind::shutdown) const {
        reasons found;
        for (const api::stop_obstacle& each : judge_stop(facts(), id, kind).obstacles)
            found.push_back(each.cause);
        return found;
    }
    [[nodiscard]] bool doctor_fails() const {
        std::vector<diagnostic> findings;
        add_margin_finding(facts(), findings);
        return std::ranges::any_of(findings, &diagnostic::is_problem);
    }
};

}  // namespace

TEST_CASE_METHOD(stop_fixture, "any one host of a healthy cluster may go down") {
    state.settings.failover = GENERATE(failover_mode::automatic, failover_mode::manual);
    state.settings.strict = GENERATE(false, true);
    for (const member& m : state.members) CHECK(why_not(m.id).empty());
    CHECK(judge_stop(facts(), 1, stop_kind::shutdown).successor == 2);
    CHECK_FALSE(doctor_fails());
}

TEST_CASE_METHOD(stop_fixture, "no host may go down while a voter is away") {
    statuses.erase(9);
    CHECK(why_not(1) == reasons{no_majority, away});
    CHECK(why_not(2, stop_kind::drain) == reasons{no_majority, away});
    CHECK(why_not(3) == reasons{away});
    CHECK(doctor_fails());
}

TEST_CASE_METHOD(stop_fixture, "a drained member counts only for its vote") {
    statuses.erase(3);
    CHECK(why_not(2) == reasons{away});
    CHECK(why_not(3, stop_kind::drain).empty());
    CHECK_FALSE(doctor_fails());
    node(3).drained = true;
    CHECK(why_not(2).empty());
    state.voters = {1, 2, 3};
    CHECK(why_not(2) == reasons{no_majority});
    CHECK(doctor_fails());
}

TEST_CASE_METHOD(stop_fixture, "a member that has returned blocks until it has caught up") {
    constexpr std::uint64_t gigabyte = 1U << 30U;
    SECTION("it does not stream") {
        statuses[3].streaming = false;
    }
    SECTION("it has not received the WAL") {
        statuses[1].ready.lag = {{3, gigabyte}};
    }
    SECTION("it has not replayed it") {
        statuses[1].replay = statuses[2].replay = lsn{gigabyte};
    }
    SECTION("it is not synchronous yet") {
        state.sync = synchronous_set{{1, 2}, 1, {}};
    }
    SECTION("it does not vote yet") {
        state.voters = {1, 2, 3};
        statuses[3].ready.cannot_vote = "it has just started";
    }
    CHECK(why_not(9) == reasons{catching_up});
    CHECK(why_not(3).empty());
}

TEST_CASE_METHOD(stop_fixture, "a delayed standby is not catching up") {
    delay(3);
    statuses[3].replay = lsn{1};
    CHECK(why_not(2).empty());
}

TEST_CASE_METHOD(stop_fixture, "a reservation blocks all others, even that of a drained member") {
    node(3).drained = GENERATE(false, true);
    reservations[3].held_by = "ann@n3";
    CHECK(why_not(9) == reasons{reserved});
    CHECK(why_not(3).empty());
}

TEST_CASE_METHOD(stop_fixture, "a pair with strict needs both data hosts") {
    remove(3);
    state.settings.strict = true;
    CHECK(why_not(1) == reasons{commits_block});
    CHECK(why_not(2) == reasons{commits_block});
    CHECK(why_not(9).empty());
}

TEST_CASE_METHOD(stop_fixture, "the only vote moves with the primary") {
    remove(3);
    remove(9);
    state.voters = {1};
    CHECK(why_not(1).empty());
    CHECK(why_not(2).empty());
}

TEST_CASE_METHOD(stop_fixture, "the primary's host needs a switchover to a fit standby") {
    remove(3);
    statuses[1].unlogged_rows = {"shop"};
    CHECK(why_not(1) == reasons{unlogged_tables});
    CHECK(why_not(1, stop_kind::drain) == reasons{unlogged_tables});
    statuses[2].ready.fit = fitness::unfit;
    CHECK(why_not(1) == reasons{no_successor});
    state.paused.emplace();
    CHECK(why_not(1) == reasons{paused});
}

TEST_CASE_METHOD(stop_fixture, "there is no yes without a prediction") {
    statuses[1].rolling_restart = 0;
    CHECK(why_not(9) == reasons{api::stop_reason::operation});
    statuses.erase(1);
    CHECK(why_not(9) == reasons{no_primary});
}

TEST_CASE("a reservation in format 1 is read, and written as before") {
    const std::string stored = R"({"boot":"b/7","by":"ann@n1","format":1,"until_ms":900000})";
    const auto read = api::decode_stored<reservation_record>(stored, "invalid");
    REQUIRE(read);
    CHECK(api::encode(*read).dump() == stored);
}
