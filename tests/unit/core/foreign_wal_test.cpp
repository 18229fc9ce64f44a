// R25, R26, R34: data that is not known to be the cluster's, and repairs that do not help.
#include "lone_node.hpp"

using namespace repld;
using namespace repld::test;
using sim::fault_kind;

namespace {

timeline_id timeline_after_cut(script& w) {
    w.cut(1);
    REQUIRE(w.run_until([&] { return w.leader() > 1; }));
    return w.position(w.leader()).timeline;
}

void return_diverged(script& w) {
    w.create_and_join_all();
    REQUIRE(w.set("rejoin", "clone"));
    timeline_after_cut(w);
    w.heal();
}

auto repairs_in(const script& w) {
    return std::ranges::count_if(w.tasks, [](const auto& given) {
        return std::holds_alternative<rejoin_server>(given.second);
    });
}

}  // namespace

TEST_CASE("R26 data that joined diverged is compared before it follows, also after a restart") {
    const auto follows = [] {
        lone_node joiner(stored(4));
        const durable_state& kept = joiner.daemon.durable();
        joiner.feed(operator_request{
            1,
            enter_cluster{kept.cluster, kept.system_identifier, {.proven = 1, .diverged = true}}});
        lone_node n(kept);
        n.see_standby(5000, 0);
        outlive_leader_1(n);
        n.receive(1, lone_node::heartbeat_of(1, 1, 7, true));
        n.pass(100ms);
        const bool pointed = n.last_task<follow_upstream>() != nullptr;
        CHECK(pointed == (n.last_task<verify_wal>() == nullptr));
        return pointed;
    };
    CHECK(holds_and_is_needed(rule::join_remembered, follows));
}

TEST_CASE("R26 an archive that withholds a known file costs a number") {
    const auto assigned = [] {
        script w;
        w.create_and_join_all();
        w.inflict({.kind = fault_kind::archive_down, .lasts = 60s});
        return timeline_after_cut(w) == 2;
    };
    CHECK(holds_and_is_needed(rule::archive_must_answer, assigned));
}

TEST_CASE("R26 a foreign number stays reserved after its history file is removed") {
    const auto assigned = [] {
        script w;
        w.create_and_join_all();
        w.inflict({.kind = fault_kind::restore_archives});
        w.run_for(5s);
        w.inflict({.kind = fault_kind::archive_purged});
        return timeline_after_cut(w) == 2;
    };
    CHECK(holds_and_is_needed(rule::foreign_reserved, assigned));
}

TEST_CASE("R26 standbys do not read the archive while it has a twin of their timeline") {
    const auto reads = [] {
        script w;
        w.create_and_join_all();
        timeline_after_cut(w);
        const sim::server_model& standby = w.at(w.leader() == 2 ? 3 : 2).pg;
        w.run_for(3s);
        w.inflict({.kind = fault_kind::twin_archives, .amount = 1});
        if (!w.run_until([&] { return !standby.reads_archive; }, 5s)) return true;
        w.inflict({.kind = fault_kind::archive_purged, .amount = 1});
        CHECK(w.run_until([&] { return standby.reads_archive; }, 5s));
        return false;
    };
    CHECK(holds_and_is_needed(rule::tainted_archive_unread, reads));
}

TEST_CASE("R25 a confirmation past a gap voids the data") {
    const auto counts = [] {
        lone_node n(stored(2));
        server_observation seen = n.daemon.server();
        seen.confirmed_past_gap = true;
        n.see(seen);
        return n.daemon.durable().voided == 0;
    };
    CHECK(holds_and_is_needed(rule::gap_voids_data, counts));
}

TEST_CASE("R25 a standby is not readmitted while it confirms past a gap") {
    lone_node n(stored(2));
    outlive_leader_1(n);
    server_observation seen = n.daemon.server();
    for (const bool past_gap : {true, false}) {
        seen.confirmed_past_gap = past_gap;
        n.see(seen);
        n.receive(1, lone_node::heartbeat_of(1, 1, past_gap ? 7 : 8, true));
        REQUIRE(n.last<grant_answer>(1) != nullptr);
        CHECK((n.last<grant_answer>(1)->voided == 0) == past_gap);
    }
}

TEST_CASE("R20 a standby that withholds its confirmations does not degrade the rule") {
    script_options options{2, 1, {}, 1};
    options.settings.synchronous = 1;
    script w(options);
    w.create_and_join_all();
    REQUIRE(w.run_until([&] { return w.value(1).sync && w.value(1).sync->slack() == 1; }));
    const auto before = w.count_said("synchronous_degraded");
    w.at(2).arranged.withholds = true;
    w.at(2).pg.disk_full_until = sim::never;  // so that the primary does not see it
    w.run_for(30s);
    CHECK(w.count_said("synchronous_degraded") == before);
    w.at(2).arranged.withholds = false;
    CHECK(w.run_until([&] { return w.count_said("synchronous_degraded") > before; }, 30s));
}

TEST_CASE("R25 a backup that ends diverged is followed by a clone of the primary") {
    const auto repeats = [] {
        script w;
        w.at(1).arranged.backups_diverge = true;
        return_diverged(w);
        return !w.run_until([&] { return w.all_stream(); }) || repairs_in(w) != 2;
    };
    CHECK(holds_and_is_needed(rule::repairs_bounded, repeats));
}

TEST_CASE("R25 a repair counts as successful once its stream is replayed, or has lasted") {
    durable_state repaired = stored(2);
    repaired.repairs = repair_record{.timeline = 1, .completed = 1, .from_backup = true};
    lone_node n(repaired);
    server_observation seen = n.daemon.server();
    const auto stream_for = [&](int seconds) {
        for (int i = 0; i < seconds; ++i) {
            n.see(seen);
            n.pass(1s);
        }
    };
    seen.replays_stream = false;
    stream_for(20);
    REQUIRE(n.daemon.durable().repairs);
    seen.replays_stream = GENERATE(true, false);
    stream_for(seen.replays_stream ? 1 : 20);
    CHECK_FALSE(n.daemon.durable().repairs);
}

TEST_CASE("R25 a node that has given up waits for an operator, also after a restart") {
    script w;
    w.at(1).arranged.repairs_diverge = true;
    return_diverged(w);
    w.run_for(30s);
    CHECK(w.count_said("rejoin_failed", 1) == 1);
    w.at(1).arranged.repairs_diverge = false;
    w.restart_daemon(1);
    w.run_for(30s);
    CHECK(refused(wait_for(w, w.ask(1, rejoin_now{.automatic = true})), "did not help"));
    CHECK(repairs_in(w) == 3);
    CHECK(wait_for(w, w.ask(1, rejoin_now{})).has_value());
    CHECK(w.run_until([&] { return w.all_stream() && !w.core(1).durable().repairs; }));
    CHECK_SAFE(w);
}

TEST_CASE("R25 only an operator's request ends the back-off after a failed rejoin") {
    script w;
    return_diverged(w);
    w.cut_stream(1, w.leader());
    REQUIRE(w.run_until([&] { return w.count_said("rejoin_failed", 1) == 1; }));
    w.run_for(500ms);
    CHECK(refused(wait_for(w, w.ask(1, rejoin_now{.automatic = true})), "did not help"));
    CHECK(wait_for(w, w.ask(1, rejoin_now{})).has_value());
    CHECK_SAFE(w);
}

TEST_CASE("R34 a pause outlasts its limit while another database has a member's address") {
    script w;
    w.create_and_join_all();
    w.at(1).arranged.holds_pause = true;
    pause_note limited;
    limited.for_at_most = 3s;
    REQUIRE(wait_for(w, w.ask(1, pause_cluster{limited})).has_value());
    const auto resumed = [&] { return !w.value(1).paused; };
    CHECK_FALSE(w.run_until(resumed, 10s));
    w.at(1).arranged.holds_pause = false;
    CHECK(w.run_until(resumed, 5s));
    CHECK_SAFE(w);
}
