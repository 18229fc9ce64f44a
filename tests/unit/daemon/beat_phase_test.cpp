#include "node/beat_phase.hpp"

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

TEST_CASE("work with the heartbeats' interval joins them, from any distance") {
    const bool never_late = GENERATE(true, false);
    const duration offset = GENERATE(range(0, 1000, 50)) * 1ms;
    const duration period = GENERATE(999ms, 1003ms);
    CAPTURE(never_late, offset.count(), period.count());
    beat_phase phase;
    boot_time beat{1h};
    boot_time ran = beat + offset;
    for (int round = 0; round < 30; ++round) {
        for (; beat <= ran; beat += period) phase.note_beat(beat);
        const auto [earliest, latest] = phase.plan(ran, 1s, never_late);
        CHECK(earliest >= ran + 750ms);
        CHECK(latest <= ran + (never_late ? 1020ms : 1125ms));
        const boot_time next = beat < earliest ? beat + period : beat;
        if (round >= 10) CHECK(next <= latest);
        ran = std::min(next, latest);
    }
}

TEST_CASE("without heartbeats, work keeps its interval") {
    const boot_time now{1h};
    CHECK(beat_phase().plan(now, 1s, true).latest >= now + 1s);
}
