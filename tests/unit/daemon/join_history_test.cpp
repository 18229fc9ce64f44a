// Data that left the primary's history are found out before a host joins with them, and whether a
// restore or a failover is the cause.
#include "operations/join/join_history.hpp"

#include "api/codec.hpp"
#include "catch.hpp"

using namespace repld;
using postgres::server_history;
using postgres::timeline_switch;

namespace {

const std::string by_promotion = "no recovery target specified";

wal_position goes_to(timeline_id timeline, std::uint64_t end) {
    return {timeline, lsn{end}};
}

// Timeline 4, after a failover at 1/0x1000 and the event of `reason` at 2/0x5000.
server_history primary_after(const std::string& reason) {
    return {4, {{1, lsn{0x1000}, by_promotion}, {2, lsn{0x5000}, reason}}};
}

}  // namespace

TEST_CASE("join: only data on the way to the primary's timeline can follow it") {
    const std::vector<timeline_switch> one = {{1, lsn{0x1000}, by_promotion}};
    const auto history = history_of(primary_after(by_promotion), {});
    CHECK(where_left(history, goes_to(4, 0x8000), {}).where.empty());
    CHECK(
        where_left(history, goes_to(4, 0x8000), primary_after(by_promotion).earlier).where.empty());
    CHECK(where_left(history, goes_to(2, 0x5000), one).where.empty());
    CHECK(where_left(history, goes_to(2, 0x5000), {}).where.empty());
    CHECK(where_left(history, goes_to(1, 0x800), {}).where.empty());
    CHECK(where_left(history, goes_to(2, 0x5028), one)
              .where.find("forked from that timeline at 0/5000") != std::string::npos);
    CHECK_FALSE(where_left(history, goes_to(2, 0x5028), {}).where.empty());
    CHECK(where_left(history, goes_to(3, 0x6000), one).where.find("forked from the primary's") !=
          std::string::npos);
    CHECK(where_left(history_of({1, {}}, {}), goes_to(1, 0x9000), {}).where.empty());
}

TEST_CASE("join: after a failover a host rejoins by itself, after a restore a person decides") {
    const auto failover = history_of(primary_after(by_promotion), {});
    CHECK_FALSE(where_left(failover, goes_to(1, 0x1100), {}).needs_person);
    CHECK_FALSE(where_left(failover, goes_to(2, 0x5028), {}).needs_person);
    for (const char* reason :
         {"before 2026-03-01 14:05:00+00", "after transaction 812", "after LSN 0/5000",
          "at restore point \"before\"", "reached consistency", "", "something else"}) {
        const auto restore = history_of(primary_after(reason), {});
        CHECK(where_left(restore, goes_to(2, 0x5028), {}).needs_person);
        // These had left before, by the failover.
        const parting before = where_left(restore, goes_to(1, 0x1100), {});
        CHECK_FALSE(before.where.empty());
        CHECK_FALSE(before.needs_person);
        // A later timeline of the branch that the restore gave up.
        const std::vector<timeline_switch> old = {{1, lsn{0x1000}, by_promotion},
                                                  {2, lsn{0x7000}, by_promotion}};
        CHECK(where_left(restore, goes_to(3, 0x7100), old).needs_person);
    }
}

TEST_CASE("join: a restored server that a person promoted is known by the register") {
    const std::vector<timeline_entry> agreed = {{2, 0, lsn{}, {}, false},
                                                {4, 2, lsn{0x5000}, {}, true}};
    const auto history = history_of(primary_after(by_promotion), agreed);
    CHECK(where_left(history, goes_to(2, 0x5028), {}).needs_person);
    CHECK_FALSE(where_left(history, goes_to(1, 0x1100), {}).needs_person);
}

TEST_CASE("join: two timelines of the same number are told apart") {
    const server_history restored = {2, {{1, lsn{0x1000}, "before 2026-03-01 14:05:00+00"}}};
    const std::vector<timeline_switch> own = {{1, lsn{0x3000}, by_promotion}};
    const parting left = where_left(history_of(restored, {}), goes_to(2, 0x4000), own);
    CHECK_FALSE(left.where.empty());
    CHECK(left.needs_person);
}

TEST_CASE("join: what the primary does not tell") {
    // An earlier version of repld sends no history, or no reasons: the host joins, as it did.
    CHECK(where_left(timeline_list(), goes_to(7, 1), {}).where.empty());
    json sent = api::encode(history_of(primary_after("reached consistency"), {}));
    for (auto& line : sent) line.erase("restored");
    const timeline_list without = *api::decode<timeline_list>(sent);
    CHECK_FALSE(where_left(without, goes_to(2, 0x5028), {}).needs_person);
    // This version could not read its history file.
    const auto unknown = history_of({4, {}}, {});
    CHECK(where_left(unknown, goes_to(4, 0x8000), {}).where.empty());
    CHECK(where_left(unknown, goes_to(2, 0x800), {}).needs_person);
    // The host cannot read its own, and is on a timeline of its own.
    const auto known = history_of(primary_after(by_promotion), {});
    CHECK(where_left(known, goes_to(3, 0x6000), {}).needs_person);
    // The primary is behind the host.
    CHECK(where_left(history_of({1, {}}, {}), goes_to(2, 0x6000), {{1, lsn{0x1000}, by_promotion}})
              .needs_person);
}
