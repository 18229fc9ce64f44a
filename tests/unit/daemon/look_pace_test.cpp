#include "server/polling.hpp"

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

constexpr std::uint64_t megabyte = 1024 * 1024;

polling_facts quiet_standby() {
    return {false, true, true, lsn{100 * megabyte}};
}

}  // namespace

TEST_CASE("a quiet standby is looked at with the heartbeats") {
    polling_pace pace;
    CHECK(pace.next(quiet_standby(), 1s) == 400ms);  // nothing to compare with yet
    CHECK(pace.next(quiet_standby(), 1s) == 1s);
    CHECK(pace.next(quiet_standby(), 10s) == 1s);
    CHECK(pace.next(quiet_standby(), 200ms) == 200ms);
}

TEST_CASE("a standby is looked at more often while anything happens") {
    polling_pace pace;
    static_cast<void>(pace.next(quiet_standby(), 1s));
    polling_facts now = quiet_standby();
    SECTION("it does not stream from a leader with a lease") {
        now.follows = false;
    }
    SECTION("nothing would tell of a promotion by hand") {
        now.sees_files = false;
    }
    SECTION("it receives WAL") {
        now.received.value += megabyte;
    }
    SECTION("its position is not known") {
        now.received = {};
    }
    CHECK(pace.next(now, 1s) == 400ms);
}

TEST_CASE("a primary is looked at each second") {
    polling_pace pace;
    CHECK(pace.next({true, false, false, {}}, 1s) == 1s);
    CHECK(pace.next({true, false, false, {}}, 5s) == 1s);
}
