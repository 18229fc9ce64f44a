// Files that a primary's archiver is offered, and those taken back, so that a restore finds the
// newest timeline and archiving never gets stuck.
#include "postgres/archive/archive_order.hpp"

#include <set>

#include "archiver_model.hpp"
#include "catch.hpp"
#include "postgres/format/wal_file.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

using act = archive_step::act;

std::string file_of(timeline_id timeline) {
    return history_name(timeline);
}

}  // namespace

TEST_CASE("every number gets its history file, the newest first, one at a time") {
    archiver_model m;
    m.history = {{file_of(7), archive_state::done},
                 {file_of(6), archive_state::open},
                 {file_of(5), archive_state::done},
                 {file_of(4), archive_state::open}};
    archive_order order;
    CHECK(order.next(m.seen()) == archive_step{act::offer, file_of(6)});
    m.obey({act::offer, file_of(6)});
    CHECK(order.next(m.seen()).what == act::wait);
    m.work();
    CHECK(order.next(m.seen()) == archive_step{act::offer, file_of(4)});
    m.obey({act::offer, file_of(4)});
    m.work();
    CHECK(order.next(m.seen()).what == act::nothing);
}

TEST_CASE("an archive that has just taken a history file works, whatever the statistics say") {
    archiver_model m;
    m.history = {{file_of(7), archive_state::ready}, {file_of(6), archive_state::open}};
    archive_order order;
    CHECK(order.next(m.seen()).what == act::wait);
    m.work();
    archiver_view late = m.seen();
    late.works = false;
    late.archived.clear();
    CHECK(order.next(late) == archive_step{act::offer, file_of(6)});
    CHECK(order.asks_for() == file_of(6));
}

TEST_CASE("placeholders wait for the history file of the living timeline") {
    archiver_model m;
    m.history = {{file_of(7), archive_state::ready}, {file_of(6), archive_state::open}};
    archive_order order;
    CHECK(order.next(m.seen()).what == act::wait);
    m.down = true;
    m.work();
    // The archive is down. Nothing else waits: the archiver tries again by itself.
    CHECK(order.next(m.seen()).what == act::wait);
}

TEST_CASE("a name that is in the archive already holds up nothing for long") {
    archiver_model m;
    m.archive = {file_of(6)};  // of a server that somebody promoted by hand
    m.history = {{file_of(7), archive_state::done}, {file_of(6), archive_state::open}};
    archive_order order;
    int settled_after = 0;
    for (int turn = 1; settled_after == 0 && turn < 30; ++turn) {
        m.segments.push_back("0000000700000000000000" + std::to_string(10 + turn));
        m.work();
        const auto step = order.next(m.seen());
        m.obey(step);
        if (step.what == act::settle) settled_after = turn;
    }
    CHECK(settled_after > 0);
    m.work();
    CHECK(m.segments.empty());
    CHECK(order.next(m.seen()).what == act::nothing);
}

TEST_CASE("the archiver is woken while it owes refusals of a history file") {
    archiver_model m;
    m.history = {{file_of(7), archive_state::ready}, {file_of(6), archive_state::open}};
    m.archive = {file_of(6)};
    archive_order order;
    CHECK(m.quiet_turn(order) == archive_step{act::offer, file_of(6)});
    CHECK(m.quiet_turn(order).what == act::wake);
}

TEST_CASE("history files that the archive has already are settled in a quiet cluster") {
    archiver_model m;
    m.history = {{file_of(7), archive_state::ready}, {file_of(6), archive_state::open},
                 {file_of(5), archive_state::open},  {file_of(4), archive_state::open},
                 {file_of(3), archive_state::open},  {file_of(2), archive_state::open}};
    m.archive = {file_of(2), file_of(4), file_of(5)};
    archive_order order;
    const auto turns = [&](int number) {
        archive_step last;
        for (int turn = 0; turn < number; ++turn) last = m.quiet_turn(order);
        return last;
    };
    SECTION("no other WAL comes") {
        CHECK(turns(30).what == act::nothing);
        CHECK(m.failures == 9);  // three for each
        // A new daemon only has the statistics, which still name the last of them.
        CHECK(m.failed_on == file_of(2));
        order = {};
        CHECK(turns(1).what == act::nothing);
    }
    SECTION(
        "the server crashed when `cp` had ended: the last part of the old timeline shows that "
        "the archive works") {
        m.archive.insert(file_of(7));
        m.segments = {"000000050000000000000011.partial"};
        CHECK(turns(40).what == act::nothing);
        CHECK(m.segments.empty());
    }
    SECTION("nobody knows what the archive has: they wait for other WAL, and do not hold it up") {
        m.shows_copies = false;
        CHECK(turns(40).what == act::wait);
        CHECK(m.file(file_of(5)).state == archive_state::open);
        CHECK(m.archive.contains(file_of(3)));
        for (int turn = 0; turn < 40; ++turn) m.turn(order, turn);
        CHECK(m.segments.empty());
        CHECK(order.next(m.seen()).what == act::nothing);
    }
}

TEST_CASE("several files of earlier timelines that the archive has hold up nothing for long") {
    // They waited when a primary died, and it is the primary again.
    const int there = GENERATE(2, 3, 9);
    archiver_model m;
    for (int number = 0; number < there; ++number)
        m.segments.push_back("00000005000000000000001" + std::to_string(number));
    m.archive.insert(m.segments.begin(), m.segments.end());
    archive_order order;
    for (int turn = 0; turn < 40 * there; ++turn) m.turn(order, turn);
    m.work();
    CHECK(m.segments.empty());
}

TEST_CASE("one accepted segment settles all identical files, however slow the archiver is") {
    const int polls_per_attempt = GENERATE(1, 2, 5);
    archiver_model m;
    m.history = {{file_of(7), archive_state::ready}};
    m.segments = {"000000050000000000000011", "000000060000000000000012.partial"};
    m.archive = {file_of(7), m.segments[0], m.segments[1]};
    m.segments.push_back(m.segment(12));
    archive_order order;
    archive_step last;
    for (int turn = 0; turn < 40; ++turn) {
        m.work();
        for (int poll = 0; poll < polls_per_attempt; ++poll) last = m.poll(order);
    }
    CHECK(m.file(file_of(7)).state == archive_state::done);
    CHECK(m.segments.empty());
    CHECK(last.what == act::nothing);
}

TEST_CASE("a segment of an earlier timeline that only one of two places has is not given up") {
    archiver_model m;
    m.overwrites = m.half_served = true;
    m.segments = {"000000050000000000000011", m.segment(12)};
    archive_order order;
    for (int turn = 0; turn < 200; ++turn) {
        m.half_served = turn < 100;
        const auto step = m.quiet_turn(order);
        CHECK((step.what != act::confirm && step.what != act::settle));
    }
    CHECK(m.served.contains("000000050000000000000011"));
}

TEST_CASE("a segment whose copy disappears before it is confirmed is not given up") {
    const std::string earlier = "000000050000000000000011";
    archiver_model m;
    m.segments = {earlier, m.segment(12)};
    m.archive = {earlier};
    archive_order order;
    for (int turn = 0; turn < 20 && order.asks_for() != earlier; ++turn) m.quiet_turn(order);
    REQUIRE(order.asks_for() == earlier);
    m.archive.clear();
    for (int turn = 0; turn < 200; ++turn) {
        m.down = turn < 100;
        CHECK(m.quiet_turn(order).what != act::settle);
    }
    CHECK(m.served.contains(earlier));
}

TEST_CASE("an outage stays visible while every file is withdrawn, and ends without new WAL") {
    archiver_model m;
    m.down = true;
    m.history = {{file_of(7), archive_state::ready}};
    m.segments = {"000000060000000000000012.partial"};
    archive_order order;
    for (int turn = 0; turn < 200; ++turn) {
        m.quiet_turn(order);
        const auto waiting = m.seen().waiting;
        CHECK((std::ranges::count(waiting, m.failed_on) > 0 || order.suspects_outage(m.failed_on)));
    }
    REQUIRE(m.seen().waiting.empty());
    m.down = false;
    for (int turn = 0; turn < 70; ++turn) m.quiet_turn(order);
    CHECK(m.archive.contains(file_of(7)));
    CHECK(m.quiet_turn(order).what == act::nothing);
}

TEST_CASE("a withdrawn file suggests no outage once the archive has accepted another") {
    archiver_model m;
    m.shows_copies = false;
    m.segments = {"000000050000000000000011", m.segment(12)};
    m.archive = {m.segments[0]};
    archive_order order;
    for (int turn = 0; turn < 10; ++turn) m.quiet_turn(order);
    REQUIRE(m.failed_on == "000000050000000000000011");
    CHECK_FALSE(order.suspects_outage(m.failed_on));
}

TEST_CASE("a history file that only one of two places has is not given up in a quiet cluster") {
    archiver_model m;
    m.overwrites = true;
    m.history = {{file_of(7), archive_state::ready}, {file_of(6), archive_state::open}};
    archive_order order;
    CHECK(m.quiet_turn(order) == archive_step{act::offer, file_of(6)});
    m.half_served = true;  // the first place stores it now
    for (int turn = 0; turn < 20; ++turn) CHECK(m.quiet_turn(order).what != act::confirm);
    CHECK(m.archive.contains(file_of(6)));
    CHECK(m.file(file_of(6)).state != archive_state::done);
    m.half_served = false;
    for (int turn = 0; turn < 5; ++turn) m.turn(order, turn);
    CHECK(m.served.contains(file_of(6)));
}

TEST_CASE("an archive that is down refuses nobody") {
    archiver_model m;
    m.down = true;
    m.history = {{file_of(7), archive_state::ready}};
    m.segments = {"000000070000000000000011", "000000070000000000000012"};
    archive_order order;
    for (int turn = 0; turn < 20; ++turn) {
        m.work();
        const auto step = order.next(m.seen());
        CHECK(step.what != act::settle);
        m.obey(step);
    }
    m.down = false;
    for (int turn = 0; turn < 5; ++turn) {
        m.work();
        m.obey(order.next(m.seen()));
    }
    CHECK(m.archive.contains(file_of(7)));
    CHECK(m.segments.empty());
}

TEST_CASE("a segment of the living timeline is given up only where the archive has the same") {
    archiver_view seen{7,
                       {},
                       {"000000070000000000000011", "000000070000000000000012"},
                       "000000070000000000000011",
                       false};
    archive_order order;
    seen.failures = 2;
    CHECK(order.next(seen).what == act::wait);
    seen.failures = 3;
    CHECK(order.next(seen) == archive_step{act::compare, seen.failed_on, true});
    order.compared(seen.failed_on, false);
    CHECK(order.next(seen) == archive_step{act::compare, seen.failed_on, true});
    order.compared(seen.failed_on, true);
    // The next one is to show whether the archive takes anything.
    CHECK(order.next(seen) == archive_step{act::compare, seen.waiting[1], true});
    order.compared(seen.waiting[1], false);
    CHECK(order.next(seen) == archive_step{act::withdraw, seen.failed_on});
    // Of an earlier one somebody else may have archived it.
    seen.waiting[0] = seen.failed_on = "000000050000000000000011";
    CHECK(archive_order().next(seen) == archive_step{act::withdraw, seen.failed_on});
}

TEST_CASE("segments that were archived before a crash, without a mark, hold up nothing for long") {
    // PostgreSQL does not sync the marks of archived files: a host that loses power loses several.
    const int there = GENERATE(1, 2, 3, 6);
    archiver_model m;
    for (int number = 11; number < 18; ++number) {
        m.segments.push_back(m.segment(number));
        if (number < 11 + there) m.archive.insert(m.segment(number));
    }
    archive_order order;
    std::set<std::string> settled;
    for (int turn = 1; turn < 50; ++turn) {
        const auto step = m.turn(order, turn);
        if (step.what == act::settle) settled.insert(step.name);
    }
    CHECK(settled.size() == static_cast<std::size_t>(there));
    CHECK(settled.contains(m.segment(11)));
    m.work();
    CHECK(m.segments.empty());
}

TEST_CASE("a segment that only one of two places has is not given up") {
    archiver_model m;
    m.overwrites = m.half_served = true;
    m.segments = {m.segment(11), m.segment(12)};
    archive_order order;
    for (int turn = 1; turn < 70; ++turn) {
        m.half_served = turn < 50;
        CHECK(m.turn(order, turn).what != act::settle);
    }
    CHECK(m.served.contains(m.segment(11)));
    CHECK(m.served.contains(m.segment(12)));
}

TEST_CASE("an archiver that has worked since a crash has stored what the archive refuses") {
    archiver_model m;
    m.archived = m.segment(10);
    m.half_served = true;
    m.segments = {m.segment(11), m.segment(12)};
    archive_order order;
    int compared = 0;
    for (int turn = 1; turn < 70; ++turn) {
        m.half_served = turn < 50;
        const auto step = m.turn(order, turn);
        CHECK((step.what == act::wait || step == archive_step{act::compare, m.segment(11), true}));
        compared += step.what == act::compare ? 1 : 0;
    }
    CHECK(compared > 3);  // so that people are told
    CHECK(m.archive == std::set<std::string>{m.segment(11)});
    m.archive.clear();  // as they are told to
    m.work();
    CHECK(m.served.contains(m.segment(11)));
    CHECK(m.segments.empty());
}

TEST_CASE("after a crash one trial shows that a second place is down") {
    archiver_model m;
    m.half_served = true;
    m.segments = {m.segment(11), m.segment(12)};
    archive_order order;
    archive_step last;
    for (int turn = 1; turn < 70; ++turn) {
        m.half_served = turn < 50;
        last = m.turn(order, turn);
        CHECK(last.what != act::settle);
    }
    CHECK(last == archive_step{act::compare, m.segment(11), true});
    CHECK(m.archive == std::set<std::string>{m.segment(11), m.segment(12)});
    m.archive.clear();
    m.work();
    CHECK(m.served.contains(m.segment(11)));
    CHECK(m.segments.empty());
}

TEST_CASE("a checkpoint marks a file again that was taken back") {
    archive_order order;
    archiver_view seen{7,
                       {},
                       {"000000050000000000000011", "000000070000000000000012"},
                       "000000050000000000000011",
                       false};
    const archive_step withdrawn{act::withdraw, seen.failed_on};
    CHECK(order.next(seen) == withdrawn);
    CHECK(order.next(seen) == withdrawn);
    seen.waiting.erase(seen.waiting.begin());
    CHECK(order.next(seen).what == act::wait);
}

TEST_CASE("statistics that a crash has emptied prove nothing") {
    archive_order order;
    archiver_view seen{7,
                       {},
                       {"000000050000000000000011.partial", "000000070000000000000012"},
                       "000000050000000000000011.partial",
                       false};
    CHECK(order.next(seen).what == act::withdraw);
    seen.failed_on.clear();
    CHECK(order.next(seen).what == act::wait);
    seen.works = true;
    CHECK(order.next(seen) == archive_step{act::settle, "000000050000000000000011.partial"});
}

TEST_CASE("a crash resets the count of failures, also where it has caught up since") {
    archive_order order;
    archiver_view seen{7,
                       {},
                       {"000000070000000000000011", "000000070000000000000012"},
                       "000000070000000000000011",
                       false};
    seen.failures = 3;
    seen.counted_since = "100.5";
    CHECK(order.next(seen).what == act::compare);
    seen.waiting = {"000000070000000000000012", "000000070000000000000013"};
    seen.failed_on = "000000070000000000000012";
    SECTION("not reset: the attempts on the other file do not count") {
        CHECK(order.next(seen).what == act::wait);
    }
    SECTION("reset") {
        seen.counted_since = "200.5";
        CHECK(order.next(seen) == archive_step{act::compare, "000000070000000000000012", true});
    }
}

TEST_CASE("archive_command for a file") {
    CHECK(archive_command_for("test ! -f /a/%f && cp %p /a/%f", "X") ==
          "test ! -f /a/X && cp pg_wal/X /a/X");
    CHECK(archive_command_for("date +%%s %d %", "X") == "date +%s %d %");
}

TEST_CASE("a file that was archived while it was taken back counts as archived") {
    archive_order order;
    archiver_view seen{7, {{"00000007.history", archive_state::ready}}, {}, {}, false, {}};
    seen.waiting = {"00000007.history", "00000007000000000000000B"};
    seen.failed_on = "00000007.history";
    CHECK(order.next(seen) == archive_step{act::withdraw, "00000007.history"});
    seen.history = {{"00000007.history", archive_state::open},
                    {"00000006.history", archive_state::open}};
    seen.waiting = {};
    SECTION("the archiver was at it") {
        seen.failed_on = "";
        seen.works = true;
        seen.archived = "00000007.history";
        CHECK(order.next(seen) == archive_step{act::note, "00000007.history"});
        seen.history[0].state = archive_state::done;
        CHECK(order.next(seen) == archive_step{act::offer, "00000006.history"});
    }
    SECTION("nothing else waits: another history file shows whether the archive works") {
        CHECK(order.next(seen) == archive_step{act::offer, "00000006.history"});
    }
}
