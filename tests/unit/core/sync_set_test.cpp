// Arithmetic of R20 and of majorities, each compared with counting all subsets.
#include "core/sync_set.hpp"

#include "catch.hpp"
#include "core/quorum.hpp"
#include "core/standby_progress.hpp"
#include "scripted.hpp"

using namespace repld;
using namespace repld::test;

namespace {

constexpr unsigned nodes = 5;

node_set set_of(unsigned mask) {
    node_set set;
    for (unsigned i = 0; i < nodes; ++i)
        if ((mask >> i & 1U) != 0) set.insert(i + 1);
    return set;
}

unsigned bits(unsigned mask) {
    return static_cast<unsigned>(__builtin_popcount(mask));
}

// Every q of S meet every possible set of holders of a commit.
bool always_found(unsigned s, unsigned q, unsigned standbys, unsigned needed) {
    for (unsigned asked = 0; asked < 1U << nodes; ++asked) {
        if ((asked & ~s) != 0 || bits(asked) != q) continue;
        for (unsigned held = 0; held < 1U << nodes; ++held) {
            if ((held & ~standbys) != 0 || bits(held) != needed) continue;
            if (((held | 1U) & asked) == 0) return false;  // the primary is node 1
        }
    }
    return true;
}

void begin_synchronous(script& w, unsigned standbys) {
    w.create_and_join_all();
    REQUIRE(w.set("synchronous", std::to_string(standbys)));
    REQUIRE(w.run_until([&] { return w.value(2).sync && w.value(2).sync->slack() == standbys; }));
    w.run_for(2s);
}

}  // namespace

TEST_CASE("R20: q + k' >= |S u S'| says what counting all subsets says") {
    unsigned compared = 0;
    for (unsigned s = 1; s < 1U << nodes; s += 2)  // S contains the primary
        for (unsigned q = 1; q <= bits(s); ++q)
            for (unsigned standbys = 0; standbys < 1U << nodes; standbys += 2)
                for (unsigned needed = 0; needed <= bits(standbys); ++needed) {
                    const bool formula =
                        covers({set_of(s), q, {}}, {set_of(standbys), needed, false}, 1);
                    const bool truth = always_found(s, q, standbys, needed);
                    // Sufficient always; and where all of S' is in S also necessary.
                    if (formula) REQUIRE(truth);
                    if ((standbys & ~s) == 0) REQUIRE(formula == truth);
                    ++compared;
                }
    CHECK(compared > 2000);
}

TEST_CASE("asking S: won with q, lost when q cannot be reached") {
    for (unsigned s = 1; s < 1U << nodes; ++s)
        for (unsigned q = 1; q <= bits(s); ++q)
            for (unsigned yes = 0; yes < 1U << nodes; ++yes)
                for (unsigned no = 0; no < 1U << nodes; ++no) {
                    if ((yes & no) != 0) continue;
                    const auto said = [&](node_id id) {
                        if ((yes >> (id - 1) & 1U) != 0) return ballot_answer::yes;
                        return (no >> (id - 1) & 1U) != 0 ? ballot_answer::no : ballot_answer::none;
                    };
                    const tally outcome = count_sync({set_of(s), q, {}}, said);
                    const bool won = bits(yes & s) >= q;
                    const bool possible = bits(s & ~no) >= q;
                    const tally truth = won ? tally::won : possible ? tally::pending : tally::lost;
                    if (outcome != truth) FAIL("s " << s << " q " << q << " yes " << yes);
                }
}

TEST_CASE("majorities: any two meet, also across every joint change") {
    const auto win = [](const cluster_state& value, unsigned yes) {
        return count_votes(value, [&](node_id id) {
                   return (yes >> (id - 1) & 1U) != 0 ? ballot_answer::yes : ballot_answer::no;
               }) == tally::won;
    };
    for (unsigned before = 1; before < 1U << nodes; ++before)
        for (unsigned after = 1; after < 1U << nodes; ++after) {
            cluster_state joint;
            joint.voters = set_of(before);
            joint.next_voters = set_of(after);
            cluster_state old_only = joint;
            old_only.next_voters.reset();
            cluster_state new_only;
            new_only.voters = set_of(after);
            for (unsigned yes = 0; yes < 1U << nodes; ++yes) {
                // Counting: more than half of each set.
                const bool truth =
                    2 * bits(yes & before) > bits(before) && 2 * bits(yes & after) > bits(after);
                if (win(joint, yes) != truth) FAIL(before << " " << after << " " << yes);
                if (!truth) continue;
                // The winner of the joint value leaves nobody a majority of either set.
                const unsigned others = ~yes & ((1U << nodes) - 1);
                if (win(old_only, others) || win(new_only, others))
                    FAIL("two majorities: " << before << " " << after << " " << yes);
            }
        }
}

TEST_CASE("the moment up to which a majority lies ahead is the one found by counting") {
    for (unsigned voters = 1; voters < 1U << nodes; ++voters)
        for (unsigned pattern = 0; pattern < 243; ++pattern) {  // 3^5: none, 10, 20
            const auto moment = [&](node_id id) -> std::optional<boot_time> {
                unsigned p = pattern;
                for (node_id i = 1; i < id; ++i) p /= 3;
                if (p % 3 == 0) return std::nullopt;
                return boot_time{duration(p % 3 * 10)};
            };
            const auto ahead = [&](std::int64_t at) {
                unsigned n = 0;
                for (const node_id id : set_of(voters))
                    if (const auto m = moment(id); m && *m >= boot_time{duration(at)}) ++n;
                return 2 * n > bits(voters);
            };
            std::optional<boot_time> truth;
            for (const std::int64_t at : {10, 20})
                if (ahead(at)) truth = boot_time{duration(at)};
            if (majority_moment(set_of(voters), moment) != truth) FAIL(voters << " " << pattern);
        }
}

TEST_CASE("the rule that fits a register value always covers it") {
    for (unsigned s = 1; s < 1U << nodes; s += 2)
        for (unsigned q = 1; q <= bits(s); ++q)
            for (unsigned least = 0; least < 4; ++least) {
                const synchronous_set set{set_of(s), q, {}};
                CHECK(covers(set, matching_rule(set, 1, least), 1));
            }
}

TEST_CASE("R21: a standby that does not confirm what it owes is away, connected or not") {
    const boot_time t0{std::chrono::hours(1)};
    const auto at = [&](int ms) { return t0 + std::chrono::milliseconds(ms); };
    flush_progress p;
    CHECK_FALSE(p.silent_for(std::chrono::seconds(2)));
    p.see(lsn{100}, lsn{100}, at(0));     // has everything
    p.see(lsn{100}, lsn{100}, at(9000));  // nothing was written: nothing is owed
    CHECK_FALSE(p.silent_for(std::chrono::seconds(2)));
    p.see(lsn{100}, lsn{200}, at(10000));
    p.see(lsn{100}, lsn{300}, at(11900));
    CHECK_FALSE(p.silent_for(std::chrono::seconds(2)));
    SECTION("silent") {
        p.see(lsn{100}, lsn{300}, at(12000));
        CHECK(p.silent_for(std::chrono::seconds(2)));
        p.see(lsn{150}, lsn{300}, at(12100));  // it moves again
        CHECK_FALSE(p.silent_for(std::chrono::seconds(2)));
    }
    SECTION("slow, but it moves") {
        p.see(lsn{150}, lsn{400}, at(11950));
        p.see(lsn{150}, lsn{500}, at(13900));
        CHECK_FALSE(p.silent_for(std::chrono::seconds(2)));
        p.see(lsn{150}, lsn{500}, at(13950));
        CHECK(p.silent_for(std::chrono::seconds(2)));
    }
}

TEST_CASE("synchronous mode goes on without a standby whose link fell silent, and comes back") {
    script_options o;
    o.data = 2;
    o.witnesses = 1;
    o.settings.synchronous = 1;
    o.settings.degrade_delay = std::chrono::seconds(2);
    script w(o);
    w.wal_sender_timeout = std::chrono::seconds(60);  // as by default
    w.create_and_join_all();
    const auto both = [&] {
        const auto& sync = w.value(1).sync;
        return sync && sync->members == node_set{1, 2} && sync->quorum == 1;
    };
    REQUIRE(w.run_until(both, std::chrono::seconds(20)));
    w.cut(1, 2);
    w.run_for(std::chrono::milliseconds(1500));
    CHECK(both());
    CHECK(w.run_until([&] { return w.value(1).sync->members == node_set{1}; },
                      std::chrono::seconds(5)));
    CHECK(w.leader() == 1);
    w.heal();
    CHECK(w.run_until(both, std::chrono::seconds(20)));
    CHECK_SAFE(w);
}

TEST_CASE("R21 the end of a silent standby's walsender does not restart degrade_delay") {
    script_options o;
    o.data = 2;
    o.witnesses = 1;
    o.settings.synchronous = 1;
    script w(o);
    w.wal_sender_timeout = std::chrono::seconds(9);
    w.create_and_join_all();
    const auto members = [&] { return w.value(1).sync ? w.value(1).sync->members : node_set{}; };
    REQUIRE(w.run_until([&] { return members().size() == 2; }, std::chrono::seconds(20)));
    w.run_for(std::chrono::seconds(5));
    w.cut(1, 2);
    w.run_for(std::chrono::milliseconds(9500));
    CHECK(members().size() == 2);
    CHECK(w.run_until([&] { return members().size() == 1; }, std::chrono::seconds(3)));
    CHECK_SAFE(w);
}

TEST_CASE("R21 a failover does not restart degrade_delay for a lost standby") {
    for (const duration delay : {10s, 8s}) {
        CHECK(holds_and_is_needed(rule::delay_spans_failover, [&] {
            script w({.data = 3, .witnesses = 2, .settings = {.degrade_delay = delay}});
            begin_synchronous(w, 2);
            w.power_off(1);
            w.power_off(3);
            w.run_for(delay - 1100ms);  // the last heartbeat was up to a second before
            CHECK(w.value(2).sync->members.contains(3));
            w.run_for(1600ms);
            CHECK_SAFE(w);
            return w.value(2).sync->members != node_set{2};
        }));
    }
}

TEST_CASE("R21 after a failover, a node that is not known to be lost has the whole delay") {
    SECTION("a standby's daemon answers, and its server is slow to start") {
        script w({.data = 3, .witnesses = 2});
        begin_synchronous(w, 2);
        w.at(3).arranged.slow_start = 19s;
        w.power_off(1);
        w.run_for(3s);
        w.crash_postmaster(3);
        REQUIRE(w.run_until([&] { return w.leader() == 2; }));
        w.run_for(9s);
        CHECK(w.at(2).pg.names.has(3));
        CHECK(w.run_until([&] { return w.value(2).sync->members == node_set{2}; }, 2s));
    }
    SECTION("it has streamed from the new primary, and only its daemon has long been silent") {
        script w({.data = 2, .witnesses = 1});
        begin_synchronous(w, 1);
        w.crash_postmaster(1);
        REQUIRE(w.run_until([&] { return w.leader() == 2 && w.all_stream(); }));
        w.run_for(2s);
        w.stop_daemon(1);
        w.run_for(20s);
        w.power_off(1);
        CHECK_FALSE(w.run_until([&] { return !w.at(2).pg.commits_wait; }, 8s));
    }
}

TEST_CASE("R21 a standby that is lost with the primary is not dated by the last election") {
    script w({.data = 3, .witnesses = 2});
    begin_synchronous(w, 2);
    w.run_for(30s);
    w.power_off(1);
    w.power_off(3);
    w.run_for(8900ms);
    REQUIRE(w.leader() == 2);
    CHECK(w.at(2).pg.names.has(3));
    CHECK(w.run_until([&] { return w.value(2).sync->members == node_set{2}; }, 2s));
    CHECK_SAFE(w);
}

TEST_CASE("R21 a stall is dated by the commits that wait, and a reconnection is no progress") {
    using std::chrono::milliseconds;
    const auto at = [](int ms) { return boot_time{} + milliseconds(ms); };
    flush_progress p;
    p.see(lsn{100}, lsn{100}, at(1000));
    p.see(lsn{200}, lsn{300}, at(2000), milliseconds(700));
    CHECK(p.owes_since() == at(1300));
    CHECK_FALSE(p.is_stalled());
    p.see(lsn{}, lsn{300}, at(3000));
    p.see(lsn{200}, lsn{300}, at(4000));
    CHECK(p.is_stalled());
    CHECK(p.silent_for(milliseconds(2700)));
    // A long statement does not date it before the last look.
    p.see(lsn{250}, lsn{300}, at(5000), milliseconds(60000));
    CHECK(p.owes_since() == at(4000));
    CHECK_FALSE(p.silent_for(milliseconds(500)));  // it has just moved
}
