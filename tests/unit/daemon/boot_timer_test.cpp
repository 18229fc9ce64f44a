#include "runtime/boot_timer.hpp"

#include "catch.hpp"
#include "platform/boottime.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

struct common_clock {
    asio::io_context loop;
    std::shared_ptr<boot_alarms> alarms = std::make_shared<boot_alarms>(loop.get_executor());
    std::string due;
    boot_time begun = platform::boot_now();
};

}  // namespace

TEST_CASE("timers that share a clock are due in their order, each at its newest moment") {
    common_clock c;
    boot_timer first(c.alarms, [&c] { c.due += '1'; });
    boot_timer second(c.alarms, [&c] { c.due += '2'; });
    boot_timer third(c.alarms, [&c] { c.due += '3'; });
    boot_timer never(c.alarms, [&c] { c.due += 'n'; });
    third.arm(c.begun + 10ms);  // before the clock is opened
    REQUIRE(first.open());
    REQUIRE(second.open());
    never.arm(c.begun + 15ms);
    second.arm(c.begun + 40ms);
    first.arm(c.begun + 20ms);
    third.arm(c.begun + 60ms);
    never.cancel();
    c.loop.run_for(5s);
    CHECK(c.due == "123");
    CHECK(platform::boot_now() >= c.begun + 60ms);
}

TEST_CASE("a timer alone does not wake its process for a moment that was moved on") {
    common_clock c;
    boot_timer alone(c.alarms, [&c] { c.due += '1'; });
    REQUIRE(alone.open());
    alone.arm(c.begun + 10ms);
    alone.arm(c.begun + 50ms);
    CHECK(c.loop.run_for(5s) == 1);
    CHECK(c.due == "1");
}

TEST_CASE("a timer may be armed again when it is due, and after it was cancelled") {
    common_clock c;
    boot_timer* self = nullptr;
    boot_timer again(c.alarms, [&] {
        c.due += '1';
        if (c.due.size() < 3) self->arm(c.begun);  // has passed
    });
    self = &again;
    REQUIRE(again.open());
    again.arm(c.begun + 1h);
    again.cancel();
    again.arm(c.begun);
    c.loop.run_for(5s);
    CHECK(c.due == "111");
}

TEST_CASE("without a timer the clock does not keep the loop") {
    common_clock c;
    {
        boot_timer gone(c.alarms, [&c] { c.due += '1'; });
        REQUIRE(gone.open());
        gone.arm(c.begun + 1h);
    }
    c.loop.run_for(5s);
    CHECK(c.loop.stopped());
    CHECK(c.due.empty());
}
