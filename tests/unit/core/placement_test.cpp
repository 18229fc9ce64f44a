// R44 to R46: votes and synchronous standbys by location, and changed or drained members.
#include "core/placement.hpp"

#include <set>

#include "catch.hpp"
#include "core/admission.hpp"
#include "core/quorum.hpp"
#include "core/sync_set.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

// One letter for each member's location; a capital is a witness. Node 1 is the primary.
cluster_state located(std::string_view letters) {
    cluster_state state;
    state.leader = 1;
    state.voters = {1};
    state.settings.survive = failure_domain::location;
    for (const char letter : letters) {
        member& m = state.members.emplace_back();
        m.id = static_cast<node_id>(state.members.size());
        m.name = "n" + std::to_string(m.id);
        m.role = letter < 'a' ? node_role::witness : node_role::data;
        m.location = std::string(1, static_cast<char>(letter | 0x20));
    }
    return state;
}

standby_choice local_standby(node_id id) {
    return {.id = id, .priority = 100, .streaming = true};
}

standby_choice remote_standby(node_id id, bool gone = false) {
    return {.id = id, .priority = 100, .streaming = !gone, .gone = gone, .remote = true};
}

void change_through_leader(script& w, const change_member& change) {
    REQUIRE(w.run_until([&] { return w.leader() != 0; }));
    REQUIRE(wait_for(w, w.ask(w.leader(), change)).has_value());
}

}  // namespace

TEST_CASE("R44: with three locations, a majority outlasts any of them, whatever the join order") {
    for (std::size_t size = 3; size <= 7; ++size) {
        std::string letters(size, 'a');
        for (bool more = true; more;) {
            INFO(letters);
            cluster_state state = located(letters);
            state.voters = wanted_voters(state);
            const bool three = std::set<char>(letters.begin(), letters.end()).size() == 3;
            REQUIRE(state.voters.size() % 2 == 1);
            REQUIRE(state.voters.contains(1));
            REQUIRE(votes_survive_location(state, state.voters) == three);
            REQUIRE(topology_gaps(state).empty() == three);
            REQUIRE(wanted_voters(state) == state.voters);
            std::size_t i = 1;
            while (i < size && letters[i] == 'c') letters[i++] = 'a';
            more = i < size;
            if (more) ++letters[i];
        }
    }
}

TEST_CASE("R44: survive = host ignores locations, and an operator's choice comes first") {
    cluster_state state = located("aaabC");
    CHECK(wanted_voters(state) == voter_set{1, 4, 5});
    state.members[4].votes = voter_choice::never;
    const auto gaps = topology_gaps(state);
    REQUIRE(gaps.size() == 1);
    CHECK(gaps[0].text.find("assigned manually") != std::string::npos);
    state = located("aaabC");
    state.settings.survive = failure_domain::host;
    CHECK(wanted_voters(state).size() == 5);
    CHECK(placement_gaps(state).empty());
}

TEST_CASE("R45: any k confirmations include one from another location") {
    const std::vector all{local_standby(2), local_standby(3), remote_standby(4), remote_standby(5)};
    CHECK(choose_target(1, 1, false, all, std::nullopt).members == node_set{1, 4, 5});
    CHECK(choose_target(1, 2, false, all, std::nullopt).members == node_set{1, 2, 4, 5});
}

TEST_CASE("R45: without the other location, only strict commits keep waiting for it") {
    const std::vector left{local_standby(2), remote_standby(3, true), remote_standby(4, true)};
    const synchronous_set present{{1, 3, 4}, 2, {}};
    CHECK(choose_target(1, 1, false, left, present).members == node_set{1, 2});
    CHECK_FALSE(choose_target(1, 1, true, left, present).members.contains(2));
}

TEST_CASE("R45: a remote standby that is far behind does not take over yet") {
    std::vector back{local_standby(2), remote_standby(3)};
    const synchronous_set degraded{{1, 2}, 1, {}};
    back[1].lags = true;
    CHECK(choose_target(1, 1, false, back, degraded).members.contains(2));
    back[1].lags = false;
    CHECK(choose_target(1, 1, false, back, degraded).members == node_set{1, 3});
}

TEST_CASE("R45: a degraded set and a missing successor are reported") {
    cluster_state state = located("aabbC");
    state.voters = {1, 2, 3, 4, 5};
    state.settings.synchronous = 1;
    state.sync = synchronous_set{{1, 3, 4}, 2, {}};
    CHECK(placement_gaps(state).empty());
    state.sync = synchronous_set{{1, 2, 3}, 2, {}};
    REQUIRE(placement_gaps(state).size() == 1);
    CHECK(placement_gaps(state)[0].text.starts_with("synchronous replication is degraded"));
    state.members[2].priority = 0;
    state.members[3].drained = true;
    REQUIRE(placement_gaps(state).size() == 1);
    CHECK(placement_gaps(state)[0].text.ends_with("no standby that can be promoted"));
}

TEST_CASE("R46: a drain that would block commits needs force, and the primary is never drained") {
    cluster_state state = located("abC");
    state.settings.synchronous = 1;
    state.settings.strict = true;
    CHECK_FALSE(with_change(state, {.id = 1, .drained = true, .force = true}).has_value());
    CHECK_FALSE(with_change(state, {.id = 2, .drained = true}).has_value());
    CHECK_FALSE(with_change(state, {.id = 2, .no_sync = true}).has_value());
    CHECK(with_change(state, {.id = 2, .drained = true, .force = true}).has_value());
    CHECK_FALSE(with_change(state, {.id = 3, .drained = true}).has_value());
}

TEST_CASE("R37: the preferred node wins although it has long been backing off") {
    script w({3, 0, {}, GENERATE(range<std::uint64_t>(1, 101))});
    w.create_and_join_all();
    w.clients_write = false;  // so that both standbys have the same WAL
    w.run_for(2s);
    w.power_off(1);
    w.power_off(3);
    w.run_for(20s);
    w.power_on(3);
    REQUIRE(w.run_until([&] { return w.leader() != 0; }));
    INFO(w.tell());
    CHECK(w.leader() == 2);
}

TEST_CASE("R37: a priority that was changed while the node was down counts") {
    script w({3, 2, {}, 1});
    w.create_and_join_all();
    w.power_off(2);
    change_through_leader(w, {.id = 2, .priority = 0});
    w.run_for(2s);
    w.power_off(1);
    w.power_off(3);
    w.power_on(2);
    w.run_for(10min);
    CHECK(w.leader() == 0);
    w.power_on(3);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }, 60s));
    CHECK(w.leader() == 3);
    CHECK_SAFE(w);
}

TEST_CASE("R46: a drained server stays stopped until it is undrained") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    change_through_leader(w, {.id = 2, .drained = true});
    w.run_for(2s);
    w.crash_postmaster(2);
    w.run_for(30s);
    CHECK_FALSE(w.streams_from(2, 1));
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.writable() == std::vector<node_id>{3}; }, 60s));
    change_through_leader(w, {.id = 2, .drained = false});
    CHECK(w.run_until([&] { return w.streams_from(2, 3); }, 60s));
    CHECK_SAFE(w);
}
