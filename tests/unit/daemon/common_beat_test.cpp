#include "node/common_beat.hpp"

#include <thread>

#include "async/spawn.hpp"
#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

// One that waits for about `interval`, and counts.
class beat_sleeper {
public:
    beat_sleeper(asio::io_context& loop, common_beat& beat, duration interval) : timer_(loop) {
        async::spawn(loop.get_executor(), run(beat, interval));
        loop.poll();
    }
    [[nodiscard]] bool woken() const { return woken_; }
    void stop() { timer_.cancel(); }

private:
    task<void> run(common_beat& beat, duration interval) {
        co_await beat.within(timer_, interval);
        woken_ = true;
    }
    asio::steady_timer timer_;
    bool woken_ = false;
};

}  // namespace

TEST_CASE("a beat wakes those whose time has nearly come, and nobody else") {
    asio::io_context loop;
    const auto stays = asio::make_work_guard(loop);
    common_beat beat;
    beat_sleeper soon(loop, beat, 400ms);
    beat_sleeper late(loop, beat, 1h);
    beat.strike();
    loop.poll();
    CHECK_FALSE(soon.woken());
    std::this_thread::sleep_for(330ms);
    beat.strike();
    loop.poll();
    CHECK(soon.woken());
    CHECK_FALSE(late.woken());
    late.stop();
    loop.poll();
    CHECK(late.woken());
    beat.strike();
}

TEST_CASE("without a beat each wakes by itself") {
    asio::io_context loop;
    common_beat beat;
    const beat_sleeper alone(loop, beat, 20ms);
    loop.run_for(5s);
    CHECK(alone.woken());
}
