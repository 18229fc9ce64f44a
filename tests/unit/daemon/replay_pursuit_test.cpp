#include "operations/join/replay_pursuit.hpp"

#include <initializer_list>

#include "catch.hpp"

namespace repld {
namespace {

bool gains_after_leads(std::initializer_list<std::uint64_t> leads) {
    replay_pursuit pursuit;
    lsn replay{1};
    for (const std::uint64_t lead : leads) {
        const lsn primary{replay.value + lead};
        if (pursuit.lap_is_over(replay)) pursuit.begin_lap(replay, primary);
        CHECK_FALSE(pursuit.lap_is_over(replay));
        replay = primary;
    }
    return pursuit.gains();
}

TEST_CASE("a join outlasts a burst of writes that takes several laps to make up") {
    CHECK(gains_after_leads({100, 1600, 800, 400, 200, 100, 50}));
}

TEST_CASE("a join gives up on a server that only keeps pace with the archive") {
    CHECK_FALSE(gains_after_leads({100, 100, 100, 100}));
    CHECK_FALSE(gains_after_leads({100, 90, 110, 95, 105, 80, 100, 10}));
}

}  // namespace
}  // namespace repld
