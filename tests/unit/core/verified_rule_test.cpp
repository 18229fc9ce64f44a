// R20, R21: the commit rule is never weakened in silence, and is compared with the server's.
#include "core/election_record.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

script_options one_confirms(unsigned data, unsigned witnesses) {
    script_options options{data, witnesses, {}, 1};
    options.settings.synchronous = 1;
    return options;
}

void synchronize(script& w) {
    w.create_and_join_all();
    REQUIRE(w.run_until([&] { return w.value(1).sync && w.value(1).sync->slack() == 1; }));
    w.run_for(2s);
}

}  // namespace

TEST_CASE("R20 commits keep waiting while a synchronous standby is cloned") {
    const auto emptied = [] {
        script w(one_confirms(3, 0));
        synchronize(w);
        REQUIRE(wait_for(w, w.ask(3, rejoin_now{{}, true})).has_value());
        return w.run_until([&] { return w.at(1).pg.names.empty(); }, 20s);
    };
    CHECK(holds_and_is_needed(rule::rule_never_weaker, emptied));
}

TEST_CASE("R20 an edited list is restored and reported, also after a restart of the daemon") {
    const bool restarts = GENERATE(false, true);
    const auto unnoticed = [restarts] {
        script_options options = one_confirms(2, 1);
        options.guard = true;
        script w(options);
        synchronize(w);
        const sim::names_setting own = w.at(1).pg.names;
        w.at(1).pg.names.names |= 1U << 6U;
        if (restarts) w.restart_daemon(1);
        w.run_for(1500ms);
        return !(w.at(1).pg.names == own) || w.count_said("synchronous_names_changed") != 1;
    };
    CHECK(holds_and_is_needed(rule::rule_verified, unnoticed));
}

TEST_CASE("R20 a failover is known to have lost nothing only under a verified rule") {
    script w(one_confirms(3, 0));
    synchronize(w);
    w.power_off(1);
    REQUIRE(w.run_until([&] { return w.leader() != 0; }));
    election_record won = *w.core(w.leader()).last_election();
    CHECK(estimate_loss(won, false).is == failover_loss::none);
    election_record restored = won;
    restored.may_have_restored = true;
    CHECK(estimate_loss(restored, false).is == failover_loss::unknown);
    restored.last_wal = restored.position;
    CHECK(estimate_loss(restored, false).is == failover_loss::none);
    won.rule_verified = false;
    CHECK(estimate_loss(won, false).is == failover_loss::unknown);
}

TEST_CASE("R21 blocked replay removes a standby only if a commit waits for it") {
    const bool remote_apply = GENERATE(false, true);
    script w(one_confirms(2, 1));
    w.at(1).arranged.remote_apply = remote_apply;
    synchronize(w);
    const auto degraded = [&] { return w.at(1).pg.names.empty(); };
    w.at(2).pg.replay_paused_until = w.now() + 30s;
    CHECK_FALSE(w.run_until(degraded, 9900ms));
    CHECK(w.run_until(degraded, 600ms) == remote_apply);
    CHECK_FALSE(w.run_until([&] { return degraded() != remote_apply; }, 19s));
    CHECK(w.run_until([&] { return !degraded(); }, 10s));
    CHECK(w.count_said("synchronous_degraded") == (remote_apply ? 1 : 0));
    CHECK_SAFE(w);
}
