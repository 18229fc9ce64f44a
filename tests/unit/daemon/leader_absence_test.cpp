#include "node/leader_absence.hpp"

#include "catch.hpp"

using namespace repld;

namespace {

constexpr boot_time daemon_began{std::chrono::seconds(100)};

boot_time seconds_later(int count) {
    return daemon_began + std::chrono::seconds(count);
}

}  // namespace

TEST_CASE("a leader that was lost lately is waited for, and no longer one that stays away") {
    leader_absence absence(daemon_began);
    absence.look(true, seconds_later(1));
    CHECK(absence.ends_soon(seconds_later(60)));  // known, but maybe without a link
    absence.look(false, seconds_later(60));
    absence.look(false, seconds_later(65));  // the time counts from the loss
    CHECK(absence.ends_soon(seconds_later(69)));
    CHECK_FALSE(absence.ends_soon(seconds_later(70)));
    absence.look(true, seconds_later(80));
    absence.look(false, seconds_later(90));
    CHECK(absence.ends_soon(seconds_later(99)));
}

TEST_CASE("a daemon that was just started waits for its first word of a leader") {
    leader_absence absence(daemon_began);
    absence.look(false, seconds_later(1));
    CHECK(absence.ends_soon(seconds_later(9)));
    CHECK_FALSE(absence.ends_soon(seconds_later(10)));
}
