// R26: what the archive may supply to recovery, and how long recovery waits for it.
#include "postgres/gate/gate_decision.hpp"

#include "catch.hpp"

using namespace repld;
using namespace repld::postgres;
using namespace std::chrono_literals;

namespace {

constexpr std::uint64_t gate_segment_size = 1U << 20U;
constexpr boot_time gate_now{100s};

lsn in_segment(std::uint64_t number, std::uint64_t offset = 0) {
    return lsn{number * gate_segment_size + offset};
}

// Timeline 1 was left in segment 5 for timeline 3. This server is still in segment 4.
gate_facts after_a_failover() {
    gate_facts facts{.now = gate_now,
                     .system_identifier = 7,
                     .segment_size = gate_segment_size,
                     .checkpoint = {1, in_segment(4, 40)},
                     .target = 1};
    facts.state.timeline = 3;
    facts.state.forks = {{1, in_segment(5, 800)}};
    facts.state.is_current = true;
    return facts;
}

local_segment valid_up_to(std::uint64_t bytes, std::uint64_t written = 0) {
    return {{in_segment(4), bytes}, std::max(bytes, written)};
}

fetched_segment sound_file(local_segment own) {
    fetched_segment file{.size = gate_segment_size};
    file.header = {.timeline = 1,
                   .address = in_segment(4).value,
                   .system_identifier = 7,
                   .segment_size = gate_segment_size};
    file.own = own;
    file.contents = {in_segment(4), gate_segment_size, true};
    file.equal_bytes = own.contents.valid_bytes;
    return file;
}

promotion_facts winner_in_segment_4() {
    return {{1, in_segment(4, 800)}, in_segment(4, 800), in_segment(4, 800), gate_segment_size};
}

gate_facts promoting(const promotion_facts& winner) {
    gate_facts facts = after_a_failover();
    facts.state = during_promotion(winner, gate_now, 60s);
    return facts;
}

}  // namespace

TEST_CASE("R26 the archive supplies no segment off the cluster's history") {
    gate_facts facts = after_a_failover();
    CHECK(may_fetch_segment(facts, {1, 4}));
    CHECK_FALSE(may_fetch_segment(facts, {1, 5}));
    CHECK_FALSE(may_fetch_segment(facts, {2, 5}));
    CHECK(may_fetch_segment(facts, {3, 5}));
    CHECK_FALSE(may_fetch_segment(facts, {4, 9}));
    facts.state = without_daemon(facts.state);
    CHECK_FALSE(may_fetch_segment(facts, {1, 5}));
    CHECK(may_fetch_segment(facts, {4, 9}));
}

TEST_CASE("R26 a history file in pg_wal counts unless the cluster has gone another way") {
    gate_facts facts = after_a_failover();
    facts.target = 4;
    facts.target_forks = {{1, in_segment(6, 40)}, {3, in_segment(7)}};
    CHECK((may_fetch_segment(facts, {3, 8}) && !may_fetch_segment(facts, {1, 5})));
    facts.state.is_current = false;
    CHECK((!may_fetch_segment(facts, {3, 8}) && may_fetch_segment(facts, {1, 5})));
}

TEST_CASE("R26 a tainted timeline is read only to make a backup consistent") {
    gate_facts facts = after_a_failover();
    facts.state.tainted = 3;
    CHECK_FALSE(may_fetch_segment(facts, {3, 6}));
    CHECK_FALSE(may_fetch_history(facts, 3));
    CHECK(may_fetch_segment(facts, {1, 4}));
    facts.restores_backup = true;
    CHECK(may_fetch_segment(facts, {3, 6}));
}

TEST_CASE("R26 a voter gets nothing from the archive until its hold expires") {
    gate_facts facts = after_a_failover();
    facts.state.limit_until = gate_now + 1s;
    CHECK_FALSE(needs_segment(facts, {1, 4}, {}));
    CHECK_FALSE(may_fetch_history(facts, 2));
    facts.now += 1s;
    CHECK(needs_segment(facts, {1, 4}, {}));
    CHECK_FALSE(needs_segment(facts, {1, 4}, {{in_segment(4), gate_segment_size, true}}));
}

TEST_CASE("R26 no file replaces valid WAL by less, or by something else") {
    const gate_facts facts = after_a_failover();
    fetched_segment file = sound_file(valid_up_to(50000));
    REQUIRE(judge_segment(facts, {1, 4}, file).is == fetch_outcome::delivered);
    using change = void (*)(fetched_segment&);
    const change spoil = GENERATE(
        as<change>{}, [](fetched_segment& f) { --f.size; },
        [](fetched_segment& f) { f.header.address = in_segment(3).value; },
        [](fetched_segment& f) { f.header.system_identifier = 8; },
        [](fetched_segment& f) { f.header.timeline = 2; },
        [](fetched_segment& f) { f.page_timeline = 2; },
        [](fetched_segment& f) { f.continues_previous = false; },
        [](fetched_segment& f) { --f.equal_bytes; },
        [](fetched_segment& f) {
            f.own.written_bytes = 200000;  // beyond local damage
            f.contents = {in_segment(4), 60000};
        });
    spoil(file);
    CHECK(judge_segment(facts, {1, 4}, file).is == fetch_outcome::rejected);
}

TEST_CASE("R26 an unfinished segment is delivered only if it adds a record") {
    fetched_segment file = sound_file(valid_up_to(50000));
    file.contents = {in_segment(4), 50000};
    CHECK(judge_segment(after_a_failover(), {1, 4}, file).is == fetch_outcome::unneeded);
    file.contents.valid_bytes += 64;
    CHECK(judge_segment(after_a_failover(), {1, 4}, file).is == fetch_outcome::delivered);
}

TEST_CASE("R26 recovery follows no history that leaves its WAL behind") {
    gate_facts facts = after_a_failover();
    const lsn fork = in_segment(5, 800);
    CHECK(may_follow(facts, 3, {{1, fork}}, {fork}));
    CHECK_FALSE(may_follow(facts, 3, {{1, fork}}, {in_segment(5, 900)}));
    CHECK_FALSE(may_follow(facts, 3, {{1, in_segment(6)}}, {fork}));
    CHECK_FALSE(may_follow(facts, 2, {{1, fork}}, {fork}));
    CHECK_FALSE(may_follow(facts, 4, {{1, fork}}, {fork}));
    facts.state.is_current = false;
    CHECK(may_follow(facts, 4, {{1, fork}}, {fork}));
    CHECK_FALSE(may_follow(facts, 4, {{1, in_segment(4)}}, {lsn{}}));
}

TEST_CASE("R26 a promotion waits for the archive only for WAL that is known to be there") {
    promotion_facts winner = winner_in_segment_4();
    const local_segment own = valid_up_to(800);
    winner.reported = "000000010000000000000003";
    CHECK(may_use_archive(winner));
    CHECK_FALSE(needs_segment(promoting(winner), {1, 4}, own));

    SECTION("the archive has answered with the next segment") {
        winner.archive_has_more = true;
        const gate_facts facts = promoting(winner);
        CHECK((needs_segment(facts, {1, 4}, own) && is_awaited(facts, {1, 4})));
        CHECK((needs_segment(facts, {1, 5}, {}) && !is_awaited(facts, {1, 5})));
        CHECK(is_settled(facts, {.outcome = fetch_outcome::unneeded, .started = gate_now}));
        CHECK_FALSE(
            is_settled(facts, {.outcome = fetch_outcome::unneeded, .started = gate_now - 1s}));
    }
    SECTION("recovery relies on an archive that is too slow for the probe") {
        winner.relies_on_archive = true;
        gate_facts facts = promoting(winner);
        CHECK(needs_segment(facts, {1, 4}, own));
        const auto wait = [&](duration slowest, unsigned timeouts = 0) {
            const fetch_record fetch{.started = gate_now, .slowest = slowest, .timeouts = timeouts};
            return wait_until(facts, fetch, false, false) - gate_now;
        };
        CHECK((wait(0s) == 30s && wait(0s, 1) == 2s));
        CHECK((wait(1ms) == 60s && wait(1min) == 122s));
        CHECK(retries(facts, {.outcome = fetch_outcome::failed, .slowest = 1s}));
        CHECK_FALSE(retries(facts, {.outcome = fetch_outcome::failed}));
        extend_wait(facts.state, gate_now + 50s, 60s);
        CHECK(wait(1ms) == 110s);
        winner.has_all_commits = true;
        CHECK_FALSE(needs_segment(promoting(winner), {1, 4}, own));
    }
    SECTION("the last primary has reported it") {
        winner.reported = "000000010000000000000005";
        CHECK(needs_segment(promoting(winner), {1, 4}, own));
        CHECK(is_awaited(promoting(winner), {1, 5}));
        CHECK(wait_until(promoting(winner), {}, true, false) == gate_now + 60s);
        winner.has_all_commits = true;
        local_segment torn = valid_up_to(800, 90000);
        CHECK_FALSE(needs_segment(promoting(winner), {1, 4}, torn));
        torn.has_hole = true;
        CHECK(needs_segment(promoting(winner), {1, 4}, torn));
    }
    SECTION("a switchover, or synchronous mode") {
        (GENERATE(false, true) ? winner.has_all_wal : winner.has_all_commits) = true;
        CHECK_FALSE(may_use_archive(winner));
    }
    SECTION("confirmed WAL is damaged") {
        winner.has_all_commits = true;
        winner.replayed = in_segment(3);
        const gate_facts facts = promoting(winner);
        CHECK((needs_segment(facts, {1, 3}, valid_up_to(8192)) && is_awaited(facts, {1, 3})));
        CHECK_FALSE(needs_segment(facts, {1, 4}, own));
    }
}
