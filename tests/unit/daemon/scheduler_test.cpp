#include "node/scheduler.hpp"

#include "catch.hpp"
#include "node/change_signal.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

struct scheduler_fixture {
    asio::io_context loop;
    boot_time now{1h};
    situation current = situation::normal;
    scheduler jobs{loop.get_executor(), [this] { return now; }, [this] { return current; }};
    int runs = 0;

    job counted(duration interval) {
        return {.name = "counted", .interval = every(interval), .run = at_once([this] { ++runs; })};
    }
    void settle() {
        loop.restart();
        loop.poll();
    }
    void start() {
        jobs.start();
        settle();
    }
    void pass(duration time) {
        now += time;
        jobs.run_due();
        settle();
    }
    void change() {
        jobs.changed();
        settle();
    }
};

}  // namespace

TEST_CASE_METHOD(scheduler_fixture, "scheduler: a job runs at its interval, by the given clock") {
    job hourly = counted(1h);
    hourly.runs_at_start = GENERATE(true, false);
    const int first = hourly.runs_at_start ? 1 : 0;
    jobs.add(std::move(hourly));
    start();
    pass(59min);
    CHECK(runs == first);
    pass(9min);
    CHECK(runs == first + 1);
    jobs.stop();
    pass(2h);
    CHECK(runs == first + 1);
}

TEST_CASE_METHOD(scheduler_fixture, "scheduler: a beat starts the jobs that are nearly due") {
    jobs.add(counted(10s));
    start();
    for (const auto& [time, expected] : {std::pair{9700ms, 1}, std::pair{100ms, 2}}) {
        now += time;
        jobs.beat();
        settle();
        CHECK(runs == expected);
    }
}

TEST_CASE_METHOD(scheduler_fixture, "scheduler: a job waits for the end of another situation") {
    int instead = 0;
    job declared = counted(1min);
    declared.runs_in = situation::join;
    declared.otherwise = at_once([&instead] { ++instead; });
    const auto handle = jobs.add(std::move(declared));
    current = situation::join | situation::switchover;
    start();
    change();
    CHECK_FALSE(handle.may_run());
    CHECK(runs == 0);
    CHECK(instead == 1);
    current = situation::join;
    change();
    CHECK(runs == 1);
    CHECK(instead == 1);
}

TEST_CASE_METHOD(scheduler_fixture, "scheduler: a trigger or a change makes a job due") {
    job declared = counted(job::never);
    declared.runs_at_start = false;
    int wanted = 0;
    SECTION("a trigger is asked again after each run") {
        declared.trigger = [&] { return runs < wanted; };
    }
    SECTION("a job's own change does not repeat it") {
        declared.follows_changes = true;
        declared.run = at_once([this] {
            runs += 2;
            jobs.changed();
        });
    }
    jobs.add(std::move(declared));
    start();
    pass(1h);
    CHECK(runs == 0);
    wanted = 2;
    change();
    CHECK(runs == 2);
}

TEST_CASE_METHOD(scheduler_fixture, "scheduler: runs never overlap, and delay no other job") {
    change_signal release;
    int begun = 0;
    const auto slow = jobs.add({.name = "slow", .interval = every(1s), .run = [&] {
                                    ++begun;
                                    return release.next(boot_time::max());
                                }});
    jobs.add(counted(1s));
    start();
    slow.wake();
    pass(2s);
    CHECK(begun == 1);
    CHECK(runs == 2);
    release.notify();
    settle();
    CHECK(begun == 2);  // the wake-up was not lost
    release.notify();
    settle();
    CHECK(begun == 2);
}

TEST_CASE_METHOD(scheduler_fixture, "scheduler: a job is prepared once, in any situation") {
    int prepared = 0;
    job declared = counted(job::never);
    declared.prepare = at_once([&] { prepared += 1 + runs; });
    const auto handle = jobs.add(std::move(declared));
    current = situation::upgrade;
    start();
    CHECK(prepared == 1);
    current = situation::normal;
    change();
    handle.wake(5s);
    pass(4s);
    CHECK(runs == 1);
    pass(1s);
    CHECK(runs == 2);
    CHECK(prepared == 1);
}
