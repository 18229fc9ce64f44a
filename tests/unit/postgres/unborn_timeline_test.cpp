// A promotion whose process dies between the history file and the first record of the new timeline.
#include "postgres/server/control/unborn_timeline.hpp"

#include <fstream>
#include <iterator>

#include "platform/boottime.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_files.hpp"
#include "server_fixture.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

constexpr std::uint64_t usual_segment = 16U * 1024 * 1024;

std::string content_of(const fs::path& path) {
    std::ifstream file(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
}

// As XLogInitNewTimeline and writeTimeLineHistory leave pg_wal.
void leave_half_a_promotion(const fs::path& data, lsn fork) {
    const fs::path wal = data / "pg_wal";
    std::string first(usual_segment, '\0');
    const std::uint64_t copied = fork.value % usual_segment;
    const auto parent = postgres::segment_of(1, fork, usual_segment);
    if (copied != 0)
        first.replace(0, copied, content_of(wal / postgres::segment_name(parent, usual_segment)), 0,
                      copied);
    const auto child = postgres::segment_of(2, fork, usual_segment);
    std::ofstream(wal / postgres::segment_name(child, usual_segment), std::ios::binary) << first;
    std::ofstream(wal / postgres::history_name(2))
        << postgres::print_history({{1, fork, "no recovery target specified"}});
}

std::string streams(test_server& s) {
    return s.wait_for("SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'", "1")
               ? "streams"
               : "does not stream:\n" + s.log_text();
}

}  // namespace

TEST_CASE("a promotion that was killed half-way leaves a server that streams again") {
    const bool at_boundary = GENERATE(false, true);
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    a->sql("INSERT INTO t VALUES (1)");
    if (at_boundary) a->sql("SELECT pg_switch_wal()");
    const std::string end = a->sql("SELECT pg_current_wal_insert_lsn()");
    REQUIRE(b->wait_for("SELECT pg_last_wal_replay_lsn() >= '" + end + "'", "t"));
    const auto fork = parse_lsn(b->sql("SELECT pg_last_wal_replay_lsn()"));
    REQUIRE(fork);
    must(group.loop().run(b->server().stop(postgres::stop_mode::fast, 10s)));
    leave_half_a_promotion(b->data(), *fork);
    CHECK(postgres::newest_history(b->data()) == 2);
    must(group.loop().run(b->server().start_as_standby(10s)));
    must(group.loop().run(b->server().follow(a->conninfo_as("b"), "")));
    CHECK(streams(*b) == "streams");
    CHECK(postgres::newest_history(b->data()) == 0);
}

TEST_CASE("a timeline with a record on it is never taken for one without") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->sql("SELECT pg_promote()");
    must(group.loop().run(b->server().stop(postgres::stop_mode::immediate, 10s)));
    must(postgres::drop_unborn_timelines(b->data()));
    CHECK(postgres::newest_history(b->data()) == 2);
}

TEST_CASE("a standby that dies right after a promotion still has the WAL of the new timeline") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    auto c = group.standby("c", *a);
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 10s)));
    must(group.loop().run(b->server().freeze(20s)));
    must(group.loop().run(c->server().freeze(20s)));
    must(group.loop().run(b->server().promote(3, platform::boot_now() + 20s)));
    must(group.loop().run(c->server().follow(b->conninfo_as("c"), "")));
    b->sql("INSERT INTO t VALUES (1)");
    const std::string end = b->sql("SELECT pg_current_wal_insert_lsn()");
    REQUIRE(c->wait_for("SELECT pg_last_wal_receive_lsn() >= '" + end + "'", "t"));
    c->kill_postmaster();
    must(group.loop().run(c->server().fence(platform::boot_now() + 2s, "test")));
    must(group.loop().run(c->server().start_as_standby(10s)));
    REQUIRE(group.loop().run_until([&] { return c->observe().core.position.has_value(); }));
    const auto seen = c->observe();
    REQUIRE(seen.core.position);
    CHECK(seen.core.position->timeline == 3);
    CHECK(seen.core.position->end >= *parse_lsn(end));
}

TEST_CASE("a timeline of which a standby has nothing but the history leads no start astray") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    a->sql("INSERT INTO t VALUES (1)");
    const auto end = parse_lsn(a->sql("SELECT pg_current_wal_insert_lsn()"));
    REQUIRE(end);
    must(group.loop().run(b->server().stop(postgres::stop_mode::fast, 10s)));
    // Of a primary that was lost before anything was received from it.
    must(postgres::reserve_timelines(b->data(), 1, 3));
    std::ofstream(b->data() / "pg_wal" / postgres::history_name(3))
        << postgres::print_history({{1, lsn{end->value + 4096}, "no recovery target specified"}});
    must(group.loop().run(b->server().start_as_standby(10s)));
    must(group.loop().run(b->server().follow(a->conninfo_as("b"), "")));
    CHECK(streams(*b) == "streams");
    CHECK(postgres::newest_history(b->data()) == 0);
}

TEST_CASE("a standby that was cut off within the first segment of a timeline keeps all its WAL") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    a->sql("INSERT INTO t SELECT generate_series(1, 1000)");
    const std::string end = a->sql("SELECT pg_current_wal_insert_lsn()");
    REQUIRE(b->wait_for("SELECT pg_last_wal_replay_lsn() >= '" + end + "'", "t"));
    must(group.loop().run(b->server().stop(postgres::stop_mode::fast, 10s)));
    const auto fork = parse_lsn(end);
    REQUIRE(fork);
    leave_half_a_promotion(b->data(), *fork);
    const auto child = postgres::segment_of(2, *fork, usual_segment);
    const fs::path first = b->data() / "pg_wal" / postgres::segment_name(child, usual_segment);
    fs::resize_file(first, 8192);
    fs::resize_file(first, usual_segment);
    const bool archived = GENERATE(false, true);
    if (archived) {
        const fs::path archive = group.path() / "archive";
        fs::create_directory(archive);
        fs::copy(b->data() / "pg_wal" / postgres::history_name(2), archive);
        b->set({"restore_command = 'cp \"" + archive.string() + "/%f\" \"%p\"'"});
    }
    must(group.loop().run(b->server().start_as_standby(10s)));
    CHECK(b->wait_for("SELECT count(*) FROM t", "1000"));
    CHECK(postgres::newest_history(b->data()) == (archived ? 2 : 0));
}
