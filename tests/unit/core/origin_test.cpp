// R26: consecutive timeline numbers, and the record of where a server's WAL comes from.
#include "core/restored.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

timeline_id replace_primary(script& w) {
    const node_id old = w.leader();
    w.power_off(old);
    REQUIRE(w.run_until([&] { return w.leader() != 0; }, 30s));
    return w.value(w.leader()).last_timeline();
}

bool was_rejoined(const script& w, node_id id) {
    return std::any_of(w.tasks.begin(), w.tasks.end(), [id](const auto& given) {
        return given.first == id && std::holds_alternative<rejoin_server>(given.second);
    });
}

}  // namespace

TEST_CASE("R26 an archive that does not answer costs one number, and no second election") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.at(2).arranged.archive_hangs = w.at(3).arranged.archive_hangs = true;
    CHECK(replace_primary(w) == 3);
    CHECK(w.count_said("timeline_skipped") == 1);
    CHECK(w.count_said("elected") == 1);
    CHECK_SAFE(w);
}

TEST_CASE("R26 a number that a member has shown is not assigned, even while it is away") {
    const auto assigned = [] {
        script w({3, 2, {}, 1});
        w.create_and_join_all();
        w.promote_by_hand(3);
        REQUIRE(w.run_until([&] { return was_rejoined(w, 3) && w.all_stream(); }, 60s));
        w.run_for(2s);
        w.cut(3);
        return replace_primary(w) == 2;
    };
    CHECK(holds_and_is_needed(rule::shown_not_assigned, assigned));
}

TEST_CASE("R26 a candidate waits a moment for a quiet data node before it takes a number") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    w.run_for(2s);
    w.stop_daemon(2);
    w.promote_by_hand(2);
    w.power_off(1);
    w.start_daemon(2);
    w.run_for(20s);
    // Node 2 only answers the pre-vote, and the witness completes the majority first.
    w.route = [](node_id from, node_id, const message& m) -> std::optional<duration> {
        if (from == 2 && !std::holds_alternative<prevote_answer>(m)) return std::nullopt;
        return from == 2 ? 15ms : 1ms;
    };
    w.power_on(1);
    REQUIRE(w.run_until([&] { return w.leader() == 1; }, 30s));
    CHECK(w.value(1).last_timeline() == 3);
}

TEST_CASE("R26 a standby that followed a promotion by hand is not taken for the cluster's") {
    const auto follows = [] {
        script w({4, 3, {}, 1});
        w.create_and_join_all();
        REQUIRE(wait_for(w, w.ask(1, choose_upstream_of{4, 3})).has_value());
        REQUIRE(w.run_until([&] { return w.streams_from(4, 3); }));
        w.run_for(2s);
        w.stop_daemon(3);
        w.stop_daemon(4);
        w.promote_by_hand(3);
        REQUIRE(w.run_until([&] { return w.position(4).timeline == 2; }));
        w.power_off(3);
        REQUIRE(replace_primary(w) == 2);
        w.start_daemon(4);
        w.run_for(30s);
        return w.at(4).pg.upstream == 2 || w.count_said("strayed", 4) != 1;
    };
    CHECK(holds_and_is_needed(rule::origin_proven, follows));
}

TEST_CASE("R26 a server that strayed on a dead end is not promoted, even by force") {
    script w({4, 3, {}, 1});
    w.create_and_join_all();
    w.clients_write = false;
    w.run_for(2s);
    w.stop_daemon(3);
    w.promote_by_hand(3);
    w.at(2).pg.slow_promotion = 10s;
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.at(2).pg.is == condition::promoting; }, 20s));
    w.power_off(2);
    REQUIRE(w.run_until([&] { return w.leader() == 4; }, 30s));
    REQUIRE(is_dead_end(w.value(4), 2));
    w.power_off(4);
    w.start_daemon(3);
    w.run_for(10s);
    REQUIRE(w.at(3).pg.strayed == 2);
    w.ask(3, stand_for_election{true, true});
    CHECK_FALSE(w.run_until([&] { return w.leader() == 3; }, 20s));
}

TEST_CASE("R26 a standby that followed the cluster while its daemon was down keeps its data") {
    script w({3, 0, {}, 1});
    w.create_and_join_all();
    w.run_for(2s);
    w.stop_daemon(3);
    w.ask(1, switch_over{2});
    REQUIRE(w.run_until([&] { return w.position(3).timeline == 2; }));
    w.start_daemon(3);
    CHECK(w.run_until([&] { return w.streams_from(3, 2); }));
    CHECK(w.core(3).durable().origin.proven == 2);
    CHECK_FALSE(was_rejoined(w, 3));
    CHECK_SAFE(w);
}

TEST_CASE("R26 a pause does not end on another database, and a standby can take over") {
    const auto resumed = [] {
        script w({2, 1, {}, 1});
        w.create_and_join_all();
        REQUIRE(wait_for(w, w.ask(1, pause_cluster{})).has_value());
        w.at(1).arranged.system_identifier = 99;
        w.run_for(3s);
        if (wait_for(w, w.ask(1, resume_cluster{})).has_value()) return true;
        w.crash_postmaster(1);
        w.run_for(1s);
        REQUIRE(wait_for(w, w.ask(1, resume_cluster{})).has_value());
        CHECK(w.run_until([&] { return w.leader() == 2; }));
        w.run_for(20s);
        CHECK_FALSE(was_rejoined(w, 1));
        return false;
    };
    CHECK(holds_and_is_needed(rule::foreign_data_refused, resumed));
}

TEST_CASE("R26 an older snapshot of the primary is foreign data") {
    script w({2, 1, {}, 1});
    w.create_and_join_all();
    server_observation seen;
    seen.system_identifier = w.value(1).data_identifier();
    REQUIRE(seen.system_identifier != 0);
    const auto is_accepted = [&] { return !why_foreign(w.value(1), 1, seen).has_value(); };
    CHECK(is_accepted());
    seen.outdated = true;
    CHECK(holds_and_is_needed(rule::foreign_data_refused, is_accepted));
}
