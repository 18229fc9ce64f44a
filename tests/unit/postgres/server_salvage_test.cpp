// R35 on real servers: the unsent WAL of a killed primary, in the pg_wal of a standby.
#include "held_process.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/control/torn_record.hpp"
#include "postgres/server/control/wal_salvage.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

struct pair_of_servers {
    test_group group{};
    std::unique_ptr<test_server> a = group.primary("a");
    std::unique_ptr<test_server> b = group.standby("b", *a);

    // `b` has not received the rows, which is certain as it was frozen before.
    void crash_after(int rows) {
        REQUIRE(
            a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
        must(group.loop().run(b->server().freeze(2s)));
        a->observe();
        a->sql("INSERT INTO t SELECT generate_series(1, " + std::to_string(rows) + ")");
        a->kill_postmaster();
        must(group.loop().run(a->server().fence(platform::boot_now(), "test")));
    }
    wal_position end_of_a() { return must(group.loop().run(a->server().end_of_written_wal(2s))); }

    postgres::salvage_report salvage(wal_position target, postgres::wal_giver give) {
        const boot_time begun = platform::boot_now();
        auto report = must(
            group.loop().run(b->server().salvage(target, std::move(give), salvage_stall_limit)));
        WARN("salvage: " << since(begun).count() << " ms, " << report.bytes << " bytes "
                         << report.missing);
        return report;
    }
    postgres::wal_giver from_a(wal_position end) {
        return [this, end](wal_position from, duration limit) {
            CHECK(limit > duration::zero());
            CHECK(limit <= 1500ms);  // clients wait
            return a->server().written_wal(from, end.end, 10s);
        };
    }
};

}  // namespace

TEST_CASE("salvage: a standby gets what the killed primary had not sent, and is promoted with it") {
    // One commit, some megabytes, and more than a segment.
    const int rows = GENERATE(1, 20000, 400000);
    CAPTURE(rows);
    pair_of_servers two;
    two.crash_after(rows);
    const wal_position end = two.end_of_a();
    const auto report = two.salvage(end, two.from_a(end));
    CHECK(report.missing.empty());
    CHECK(report.position == end);
    CHECK(report.bytes > 0);
    CHECK(two.b->observe().core.position == end);
    CHECK(two.b->sql("SHOW primary_conninfo").empty());
    const auto promoted =
        must(two.group.loop().run(two.b->server().promote(3, platform::boot_now() + 20s)));
    CHECK(promoted.fork == end.end);
    CHECK(two.b->sql("SELECT count(*) FROM t") == std::to_string(rows));
    // The old primary's own recovery finds the same end: it follows as it is.
    must(two.group.loop().run(two.a->server().start_as_standby(20s)));
    REQUIRE(two.group.loop().run_until([&] { return two.a->observe().core.position.has_value(); }));
    CHECK(two.a->observe().core.position == end);
    must(two.group.loop().run(two.a->server().follow(two.b->conninfo_as("a"), "")));
    two.b->sql("INSERT INTO t VALUES (0)");
    CHECK(two.a->wait_for("SELECT count(*) FROM t", std::to_string(rows + 1)));
}

TEST_CASE("salvage: what does not come is done without") {
    pair_of_servers two;
    two.crash_after(100000);
    const wal_position end = two.end_of_a();
    const wal_position before = *two.b->observe().core.position;
    const auto silent = [](wal_position, duration) -> task<result<std::string>> {
        co_return error{errc::unreachable, "it does not answer"};
    };
    auto report = two.salvage(end, silent);
    CHECK(report.position == before);
    CHECK(report.missing == "it does not answer");
    // Bytes that are no WAL change nothing.
    const auto wrong = [](wal_position, duration) -> task<result<std::string>> {
        co_return std::string(1000, 'x');
    };
    report = two.salvage({end.timeline, lsn{before.end.value + 1000}}, wrong);
    CHECK(report.position == before);
    CHECK_FALSE(report.missing.empty());
    // Half of it is better than nothing.
    int answers = 0;
    const auto give = two.from_a(end);
    report = two.salvage(end, [&](wal_position from, duration limit) {
        return ++answers > 3 ? silent(from, limit) : give(from, limit);
    });
    CHECK(report.position > before);
    CHECK(report.position < end);
    CHECK(report.missing == "it does not answer");
    CHECK(two.b->observe().core.position == report.position);
    // A link that reconnects does not end it.
    answers = 0;
    report = two.salvage(end, [&](wal_position from, duration limit) {
        return ++answers == 2 ? silent(from, limit) : give(from, limit);
    });
    CHECK(report.position == end);
}

TEST_CASE("salvage: a failure to read the received WAL is reported with its cause") {
    pair_of_servers two;
    two.crash_after(100000);
    const wal_position end = two.end_of_a();
    const auto wal = two.b->data() / "pg_wal";
    const auto aside = two.b->data() / "pg_wal.aside";
    const auto give = two.from_a(end);
    int answers = 0;
    const auto report = two.salvage(end, [&](wal_position from, duration limit) {
        if (++answers == 2) std::filesystem::rename(wal, aside);
        return give(from, limit);
    });
    std::filesystem::rename(aside, wal);
    CHECK(report.bytes == 0);
    CHECK_THAT(report.missing, Catch::Contains(wal.string()));
}

TEST_CASE("salvage: a standby gets the WAL of a later timeline from a stopped server") {
    // The fork is in the standby's last segment, or in a later one.
    const int rows = GENERATE(1, 400000);
    CAPTURE(rows);
    pair_of_servers two;
    two.crash_after(rows);
    must(two.group.loop().run(two.a->server().start_as_standby(20s)));
    REQUIRE(two.group.loop().run_until([&] { return two.a->observe().core.position.has_value(); }));
    must(two.group.loop().run(two.a->server().freeze(2s)));
    must(two.group.loop().run(two.a->server().promote(4, platform::boot_now() + 20s)));
    two.a->observe();
    two.a->sql("INSERT INTO t VALUES (0)");
    two.a->kill_postmaster();
    must(two.group.loop().run(two.a->server().fence(platform::boot_now(), "test")));
    const wal_position end = two.end_of_a();
    REQUIRE(end.timeline == 4);
    const auto give = two.from_a(end);
    const auto damaged = [&](wal_position from, duration limit) -> task<result<std::string>> {
        auto bytes = co_await give(from, limit);
        if (bytes && from.timeline == 4 && from.end.valid()) bytes->assign(bytes->size(), 'x');
        co_return bytes;
    };
    CHECK(two.salvage(end, damaged).position.timeline == 1);
    for (const auto& file : std::filesystem::directory_iterator(two.b->data() / "pg_wal"))
        CHECK(postgres::timeline_of_file(file.path().filename().string()) <= 1);
    const auto report = two.salvage(end, give);
    CHECK(report.missing.empty());
    CHECK(report.position == end);
    CHECK(two.b->observe().core.position == end);
    must(two.group.loop().run(two.b->server().promote(5, platform::boot_now() + 20s)));
    CHECK(two.b->sql("SELECT count(*) FROM t") == std::to_string(rows + 1));
}

TEST_CASE("a record at a fork is erased only if it is invalid, and its segment is not archived") {
    using namespace postgres;
    pair_of_servers two;
    two.crash_after(1000);
    const wal_position fork = two.b->observe().core.position.value();
    const auto& data = two.a->data();
    const std::uint64_t size = stored_segment_size(data);
    const auto after_erasing = [&] {
        must(erase_torn_record(data, fork));
        return must(read_wal(data, fork, lsn{fork.end.value + 8}, size));
    };
    const std::string zeros(8, '\0');
    const std::string garbage(8, 'x');
    const std::string segment = segment_name(segment_of(fork.timeline, fork.end, size), size);
    must(set_archive_state(data, segment, archive_state::ready));
    CHECK(after_erasing() != zeros);
    CHECK(archive_state_of(data, segment) == archive_state::ready);

    must(write_wal(data, fork, garbage, size));
    CHECK(after_erasing() == zeros);
    CHECK(archive_state_of(data, segment) == archive_state::done);
}

TEST_CASE("incomplete segments do not count as removed if pg_wal cannot be listed") {
    const auto dropped = postgres::drop_unknown_timelines("/dev/null", 1, 16U << 20U);
    REQUIRE_FALSE(dropped);
    CHECK(dropped.error().code == errc::io);
}
