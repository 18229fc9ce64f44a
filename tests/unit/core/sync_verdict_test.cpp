// R56: who is waited for. The simulator's mixes in generate_waits.cpp play each clause.
#include "core/sync_verdict.hpp"

#include "catch.hpp"
#include "core/promises.hpp"
#include "core/standby_progress.hpp"
#include "core/sync_set.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

sync_verdict verdict_on(const sync_facts& facts, bool strict = false) {
    cluster_settings settings = new_cluster_settings();
    settings.strict = strict;
    return judge_standbys(settings, {facts}).front();
}

// Seconds until a standby counts as caught up, and its backlog in MB at that moment.
std::pair<double, double> admission(double backlog_mb, double written_mb, double flushed_mb) {
    constexpr double step = 0.25;
    const auto position = [](double mb) { return lsn{static_cast<std::uint64_t>((1 + mb) * 1e6)}; };
    backlog_watch watch;
    double end = backlog_mb;
    double flushed = 0;
    int looks = 0;
    for (; looks < 4000; ++looks) {
        watch.see(position(flushed), position(end), boot_time{1h} + looks * 250ms);
        if (watch.has_caught_up(5s)) break;
        end += written_mb * step;
        flushed = std::min(end, flushed + flushed_mb * step);
    }
    return {looks * step, end - flushed};
}

void begin_default_pair(script& w) {
    w.create_and_join_all();
    REQUIRE(w.run_until([&] { return required_standbys(w.value(1)) == 1; }));
}

}  // namespace

TEST_CASE("R56 a standby has caught up when it would flush its backlog within half a second") {
    CHECK(admission(0, 0, 2).first == 0);
    // The limit follows the standby's rate, not a number of bytes.
    CHECK(admission(60, 0, 2).second <= 1);
    CHECK(admission(600, 180, 200).second <= 100);
    CHECK(admission(600, 180, 200).second > 16);
    // However slowly it closes in.
    CHECK(admission(60, 1.9, 2).second < 1.001);
}

TEST_CASE("R56 a standby that keeps pace is admitted, unless it is degrade_delay behind") {
    CHECK(admission(100, 100, 100).first < 5);
    CHECK(admission(600, 100, 100).first == 1000);
    CHECK(admission(100, 100, 90).first == 1000);
}

TEST_CASE("R56 the verdict on one standby") {
    using enum sync_verdict;
    using predecessor = sync_facts::predecessor;
    CHECK(verdict_on({.streams = true}) == left_out);
    CHECK(verdict_on({.streams = true}, true) == confirms);
    CHECK(verdict_on({.streams = true, .caught_up = true}) == confirms);
    CHECK(verdict_on({.listed = true, .streams = true, .lags = true}) == confirms);
    CHECK(verdict_on({.listed = true, .silent_for = 4999ms}) == awaited);
    CHECK(verdict_on({.listed = true, .silent_for = 5s}) == left_out);
    CHECK(verdict_on({.listed = true, .streams = true, .silent_for = 5s}) == left_out);
    CHECK(verdict_on({.listed = true, .streams = true, .stops = true}) == left_out);
    CHECK(verdict_on({.listed = true, .cannot_confirm = true}) == left_out);
    CHECK(verdict_on({.listed = true, .cannot_confirm = true}, true) == awaited);
    sync_facts former{.listed = true, .was_primary = predecessor::failed};
    CHECK(verdict_on(former) == left_out);
    former.is_standby = true;
    CHECK(verdict_on(former) == awaited);
    former.cannot_confirm = true;
    CHECK(verdict_on(former) == left_out);
    former.was_primary = predecessor::handed_over;
    CHECK(verdict_on(former) == awaited);
}

TEST_CASE("R56 an unable standby stays listed only while its replacement is expected") {
    using enum sync_verdict;
    sync_facts unable{.listed = true, .cannot_confirm = true};
    sync_facts other{.is_standby = true, .is_near = true};
    const auto both = [&] { return judge_standbys(new_cluster_settings(), {unable, other}); };
    CHECK(both() == std::vector{awaited, left_out});
    SECTION("it has come") {
        other.streams = other.caught_up = true;
        CHECK(both() == std::vector{left_out, confirms});
    }
    SECTION("it is far behind") {
        other.is_near = false;
        CHECK(both() == std::vector{left_out, left_out});
    }
    SECTION("it does not come") {
        unable.silent_for = 5s;
        CHECK(both() == std::vector{left_out, left_out});
    }
}

TEST_CASE("R56 with remote_apply, a standby's old backlog does not block commits") {
    script w({.data = 2, .witnesses = 1, .settings = new_cluster_settings()});
    w.at(1).arranged.remote_apply = true;
    begin_default_pair(w);
    w.cut_stream(1, 2);
    REQUIRE(w.run_until([&] { return !w.at(1).pg.commits_wait; }));
    w.at(2).pg.replay_paused_until = w.now() + 20s;
    w.heal();
    REQUIRE(w.run_until([&] { return w.at(1).pg.commits_wait; }));
    CHECK(w.run_until([&] { return !w.at(1).pg.commits_wait; }, 1500ms));
    CHECK_FALSE(w.run_until([&] { return w.at(1).pg.commits_wait; }, 10s));
    CHECK(w.run_until([&] { return required_standbys(w.value(1)) == 1; }));
    CHECK_SAFE(w);
}

TEST_CASE("R56 a commit that waits for a slow flush is not blamed on replay") {
    script w({.data = 2, .witnesses = 1, .settings = new_cluster_settings()});
    begin_default_pair(w);
    w.cut_stream(1, 2);
    REQUIRE(w.run_until([&] { return !w.at(1).pg.commits_wait; }));
    w.at(2).pg.replay_paused_until = w.now() + 60s;
    w.heal();
    REQUIRE(w.run_until([&] { return required_standbys(w.value(1)) == 1; }));
    SECTION("the link is slow") {
        w.at(2).wal_per_second = 5000;
        w.at(2).narrow_until = w.now() + 60s;
    }
    SECTION("the standby reconnects") {
        w.cut_stream(1, 2);
        w.run_for(3s);
        w.heal();
    }
    CHECK_FALSE(w.run_until([&] { return !w.at(1).pg.commits_wait; }, 15s));
    CHECK_SAFE(w);
}

TEST_CASE("R56 at default timings a cascading standby steps in before degrade_delay") {
    script w({.data = 3, .settings = new_cluster_settings()});
    w.create_and_join_all();
    REQUIRE(wait_for(w, w.ask(1, choose_upstream_of{3, 2})).has_value());
    REQUIRE(w.run_until([&] { return w.value(1).sync->members == node_set{1, 2}; }));
    w.run_for(5s + GENERATE(0ms, 300ms, 600ms));
    w.cut_stream(1, 2);
    CHECK_FALSE(w.run_until([&] { return !w.at(1).pg.commits_wait; }, 15s));
    CHECK(w.value(1).sync->members.contains(3));
    CHECK_SAFE(w);
}

TEST_CASE("R56 a standby without a session is promoted without a list") {
    script w({.data = 2, .witnesses = 1, .settings = new_cluster_settings()});
    begin_default_pair(w);
    w.at(2).pg.shut_out_until = w.now() + 1h;
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.at(2).pg.writes(); }));
    CHECK_FALSE(w.at(2).pg.commits_wait);
    CHECK(w.value(2).sync->slack() == 0);
    CHECK(w.count_said("synchronous_degraded", 2) == 1);
    CHECK_SAFE(w);
}

TEST_CASE("R25 a readmitted standby can take over as soon as the cluster state says so") {
    script w({.data = 2, .witnesses = 1, .settings = new_cluster_settings()});
    begin_default_pair(w);
    w.ask(2, rejoin_now{.afresh = true});
    REQUIRE(w.run_until([&] { return w.value(2).sync->slack() == 0; }));
    REQUIRE(w.run_until([&] { return w.value(2).sync->slack() == 1; }));
    w.power_off(1);
    CHECK(w.run_until([&] { return w.leader() == 2; }));
    CHECK_SAFE(w);
}

TEST_CASE("R34 only an operator's pause raises q, and only without strict") {
    const bool strict = GENERATE(false, true);
    const nonce work = GENERATE(0U, 7U);
    script w({.data = 2, .witnesses = 1, .settings = new_cluster_settings()});
    begin_default_pair(w);
    REQUIRE(w.set("strict", strict ? "on" : "off"));
    w.ask(1, pause_cluster{{.by = "an operator", .reason = "", .work = work}});
    REQUIRE(w.run_until([&] { return w.value(2).paused.has_value(); }));
    const unsigned quorum = strict || work != 0 ? 1 : 2;
    CHECK(w.value(2).sync->quorum == quorum);
    w.run_for(10s);
    CHECK(w.value(2).sync->quorum == quorum);
    CHECK(required_standbys(w.value(2)) == 1);
    CHECK(w.at(1).pg.commits_wait);
    w.cut(1);
    CHECK(w.run_until([&] { return !w.at(1).pg.commits_wait; }, 6s) == (quorum == 2));
    w.heal();
    w.run_for(5s);
    w.ask(1, resume_cluster{});
    CHECK(w.run_until([&] { return !w.value(2).paused && w.value(2).sync->slack() == 1; }));
    CHECK_SAFE(w);
}

TEST_CASE("R34 a paused primary whose data went back vouches for no other node") {
    cluster_state state;
    state.leader = 1;
    state.sync = synchronous_set{{1, 2}, 2, {}};
    CHECK(unsure_data_counts(state, 1, 2));
    state.paused = pause_note{};
    CHECK_FALSE(unsure_data_counts(state, 1, 2));
    CHECK(unsure_data_counts(state, 1, 1));
    CHECK(unsure_data_counts(state, 2, 1));
    state.settings.strict = true;
    CHECK(unsure_data_counts(state, 1, 2));
}

TEST_CASE("R34 a standby is not elected without the WAL of a primary that was paused") {
    script w({.data = 2, .witnesses = 1, .settings = new_cluster_settings()});
    begin_default_pair(w);
    w.ask(1, pause_cluster{{.by = "an operator", .reason = ""}});
    REQUIRE(w.run_until([&] { return w.value(2).paused.has_value(); }));
    w.cut(1);
    w.run_for(10s);
    w.power_off(1);
    w.ask(2, resume_cluster{true});
    CHECK_FALSE(w.run_until([&] { return w.leader() != 0; }));
    w.heal();
    w.power_on(1);
    w.run_for(10s);
    w.ask(1, resume_cluster{});
    CHECK(w.run_until([&] { return w.leader() != 0 && w.all_stream(); }));
    CHECK_SAFE(w);
}
