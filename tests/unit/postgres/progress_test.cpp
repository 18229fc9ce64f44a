// What counts as progress of a server's processes, and the estimate of a replay.
#include "postgres/server/observe/progress.hpp"

#include "catch.hpp"

using namespace repld;
using namespace repld::postgres;
using namespace std::chrono_literals;

namespace {

process_activity worker(server_role its_role) {
    process_activity p;
    p.pid = 47;
    p.role = its_role;
    return p;
}

bool advances(server_work work, const process_activity& before, const process_activity& after) {
    work_meter meter;
    REQUIRE_FALSE(meter.advanced(work, {before}));
    return meter.advanced(work, {after});
}

// After `seconds` of replay at that rate, with a look every 250 ms and 100 MB received.
duration estimate_after(int seconds, std::uint64_t bytes_per_second, std::string_view wait_event) {
    replay_estimator estimator;
    duration last{};
    for (int look = 0; look <= 4 * seconds; ++look) {
        const lsn replayed{1 + bytes_per_second * static_cast<std::uint64_t>(look) / 4};
        last = estimator.estimate(
            {boot_time(1h + look * 250ms), replayed, lsn{100'000'001}, wait_event});
    }
    return last;
}

}  // namespace

TEST_CASE("pages that are written are progress, a line in the log is not") {
    process_activity before = worker(server_role::checkpointer);
    before.idle = true;
    process_activity after = before;
    parse_io_counters("rchar: 128\nwchar: 200\nsyscr: 1\n", after);
    CHECK_FALSE(advances(server_work::shutdown, before, after));
    parse_io_counters("rchar: 128\nwchar: 8192\nsyscr: 1\n", after);
    CHECK(advances(server_work::shutdown, before, after));
    // A restartpoint must not hide a startup process that hangs.
    CHECK_FALSE(advances(server_work::promotion, before, after));
    // Nor a process that crashes and comes back.
    after.start_ticks = 1;
    CHECK_FALSE(advances(server_work::shutdown, before, after));
}

TEST_CASE("recovery advances by reads and by fsync, unless it waits for WAL") {
    const process_activity before = worker(server_role::startup);
    process_activity after = before;
    after.sleeps = 20;
    CHECK_FALSE(advances(server_work::recovery, before, after));
    after.in_disk_wait = true;
    CHECK(advances(server_work::recovery, before, after));
    after = before;
    after.bytes_read = 16384;
    CHECK(advances(server_work::recovery, before, after));
    after.idle = true;
    CHECK_FALSE(advances(server_work::recovery, before, after));
}

TEST_CASE("a long call counts as progress when it returns, and not while it hangs") {
    work_meter meter;
    process_activity p = worker(server_role::checkpointer);
    for (int sample = 0; sample < 3; ++sample)
        CHECK_FALSE(meter.advanced(server_work::shutdown, {p}));
    ++p.sleeps;
    CHECK(meter.advanced(server_work::shutdown, {p}));
}

TEST_CASE("only a WAL segment that is higher than all before is progress") {
    work_meter meter;
    const auto shows = [&](const char* title) {
        process_activity p = worker(role_of_title(title));
        p.segment = segment_in_title(title);
        return meter.advanced(server_work::recovery, {p});
    };
    CHECK_FALSE(shows("postgres: main: startup recovering 000000010000000000000003"));
    CHECK(shows("postgres: main: startup waiting for 000000010000000000000004"));
    CHECK_FALSE(shows("postgres: main: startup recovering 000000010000000000000003"));
    CHECK_FALSE(shows("postgres: main: startup waiting for 00000002.history"));
    CHECK_FALSE(shows("postgres: main: startup waiting for 000000010000000000000004"));
}

TEST_CASE("the time of a replay is its backlog at the measured rate") {
    CHECK(estimate_after(20, 1'000'000, "") == 80s);
    CHECK(estimate_after(20, 0, "DataFileRead") > 1h);
    CHECK(estimate_after(20, 0, "RecoveryWalStream") == 0s);
    for (const char* ended_by_promotion : {"RecoveryPause", "RecoveryApplyDelay", "relation"})
        CHECK(estimate_after(20, 0, ended_by_promotion) < 2s);
}

TEST_CASE("a standby that keeps up is not taken for as slow as its primary writes") {
    replay_estimator estimator;
    duration last{};
    for (std::uint64_t look = 1; look <= 20; ++look) {
        const std::uint64_t burst = look == 20 ? 1'000'000 : 10;
        last = estimator.estimate(
            {boot_time(1h + look * 1s), lsn{100 * look}, lsn{100 * look + burst}, ""});
    }
    CHECK(last < 100ms);
}
