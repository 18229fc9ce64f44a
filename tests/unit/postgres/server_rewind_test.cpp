// rewind() against real servers, with WAL that is recycled as early as PostgreSQL may.
#include <fstream>
#include <sstream>

#include "../process/run_task.hpp"
#include "held_process.hpp"

#include "platform/boottime.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/rewind/rewind_fetch.hpp"
#include "postgres/rewind/rewind_fork.hpp"
#include "postgres/rewind/rewind_run.hpp"
#include "postgres/rewind/rewind_source.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

std::string text_of(const fs::path& path) {
    std::ifstream file(path);
    std::stringstream all;
    all << file.rdbuf();
    return all.str();
}

postgres::rewind_request request_for(test_group& group, test_server& source, timeline_id timeline) {
    postgres::rewind_request r;
    r.source_conninfo = source.conninfo();
    r.source_timeline = timeline;
    r.aside_directory = group.path() / "aside";
    r.state_directory = group.path() / "state";
    r.limit = 40s;
    fs::create_directories(r.state_directory);
    return r;
}

// Ends with the server.
task<void> write_without_end(std::string conninfo) {
    auto client = co_await open_client(std::move(conninfo));
    if (!client) co_return;
    const auto ended = co_await (*client)->query_simple(
        "DO $$ BEGIN LOOP INSERT INTO t VALUES (0); COMMIT; END LOOP; END $$", 60s);
    static_cast<void>(ended.has_value());
}

}  // namespace

TEST_CASE("a former primary with lost transactions and recycled WAL comes back by rewind") {
    test_group group;
    auto& loop = group.loop();
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    // Each keeps the WAL that the other may need: with wal_keep_size = 0 nothing else does.
    must(loop.run(a->server().ensure_slots({"repld_2"}, {})));
    must(loop.run(b->server().ensure_slots({"repld_1"}, {})));
    must(loop.run(b->server().follow(a->conninfo_as("b"), "repld_2")));
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_replication_slots WHERE active", "1"));
    a->sql("INSERT INTO t SELECT generate_series(1, 1000)");
    REQUIRE(b->wait_for("SELECT count(*) FROM t", "1000"));
    must(loop.run(b->server().freeze(5s)));

    // The divergent part: several segments and checkpoints; b never sees it.
    for (int i = 0; i < 3; ++i) {
        a->sql("INSERT INTO t VALUES (-1)");
        a->sql("SELECT pg_switch_wal()");
    }
    a->sql("CHECKPOINT");
    a->sql("INSERT INTO t VALUES (-1)");
    a->observe();
    const bool crash = GENERATE(true, false);
    CAPTURE(crash);
    if (crash) {
        a->kill_postmaster();
        must(loop.run(a->server().fence(platform::boot_now() + 3s, "test")));
    }
    const auto promoted = must(loop.run(b->server().promote(4, platform::boot_now() + 10s)));
    b->sql("INSERT INTO t SELECT generate_series(1001, 2000)");
    for (int i = 0; i < 3; ++i) b->sql("SELECT pg_switch_wal()");
    must(loop.run(b->server().checkpoint(10s)));
    b->sql("CREATE TABLE after_fork(i int)");

    fs::create_directory(a->data() / "log");
    std::ofstream(a->data() / "log" / "mine.log") << "kept\n";
    std::ofstream(a->data() / "server.key") << "secret\n";
    const std::string conf = text_of(a->data() / "postgresql.conf");
    // As where the configuration is kept in a place of its own.
    fs::rename(a->data() / "postgresql.conf", group.path() / "a.conf");
    fs::create_symlink(group.path() / "a.conf", a->data() / "postgresql.conf");
    const std::string started_with = text_of(a->data() / "postmaster.opts");
    auto request = request_for(group, *b, 4);
    const auto report = must(loop.run(postgres::rewind(a->server(), request)));
    WARN(report.text);
    CHECK(report.method == "pg_rewind");
    CHECK(report.lost.counted);
    CHECK(report.lost.transactions == 4);
    CHECK(report.lost.bytes > 2U * 16 * 1024 * 1024);
    CHECK(fs::exists(report.lost.aside));
    CHECK_FALSE(postgres::rewind_interrupted(request.state_directory));
    CHECK(fs::is_symlink(a->data() / "postgresql.conf"));
    CHECK(text_of(a->data() / "postgresql.conf") == conf);
    // A server that is started by pg_ctl needs it: its configuration may lie elsewhere (Debian).
    CHECK(text_of(a->data() / "postmaster.opts") == started_with);
    CHECK(text_of(a->data() / "server.key") == "secret\n");
    CHECK(text_of(a->data() / "log" / "mine.log") == "kept\n");
    CHECK_FALSE(fs::exists(group.path() / "a.repld-wal"));

    // Consistent only with the source's WAL since then, so not without an upstream.
    must(loop.run(a->server().start_as_standby(40s, {b->conninfo_as("a"), "repld_1"})));
    must(loop.run(a->server().follow(b->conninfo_as("a"), "repld_1")));
    INFO(a->log_text());
    CHECK(a->wait_for("SELECT count(*) FROM t", "2000"));
    CHECK(a->wait_for("SELECT count(*) FROM t WHERE i < 0", "0"));
    CHECK(promoted.timeline == 4);
    CHECK(loop.run_until([&] {
        const auto o = a->observe();
        return o.core.streaming && o.core.position && o.core.position->timeline == 4;
    }));
}

TEST_CASE("a rewound server tells up to where it needs the WAL of its source") {
    test_group group;
    auto& loop = group.loop();
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    must(loop.run(a->server().ensure_slots({"repld_2"}, {})));
    must(loop.run(b->server().ensure_slots({"repld_1"}, {})));
    must(loop.run(b->server().follow(a->conninfo_as("b"), "repld_2")));
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_replication_slots WHERE active", "1"));
    must(loop.run(b->server().promote(4, platform::boot_now() + 10s)));
    a->sql("INSERT INTO t VALUES (-1)");
    const auto missing = [&] {
        return must(loop.run(postgres::missing_after_rewind(a->server(), 10s)));
    };
    CHECK_FALSE(missing());

    // Writes go on while the data are copied.
    asio::co_spawn(loop.executor(), write_without_end(b->conninfo()), asio::detached);
    must(loop.run(postgres::rewind(a->server(), request_for(group, *b, 4))));
    const auto needed = missing();
    REQUIRE(needed);
    CHECK(needed->timeline == 4);
    must(loop.run(b->server().stop(postgres::stop_mode::fast, 20s)));
    REQUIRE_FALSE(loop.run(a->server().start_as_standby(2s, {b->conninfo_as("a"), "repld_1"})));
    CHECK(loop.run_until([&] { return a->observe().core.wants_upstream; }, 20s));
    CHECK(missing() == needed);
    must(loop.run(a->server().stop(postgres::stop_mode::fast, 20s)));
    CHECK(missing() == needed);

    b->start();
    must(loop.run(a->server().start_as_standby(40s, {b->conninfo_as("a"), "repld_1"})));
    CHECK_FALSE(missing());
}

// Promoted by hand and fenced at once: its last checkpoint is on the timeline that the source is
// on.
TEST_CASE("a server that was killed before the first checkpoint of its promotion is rewound") {
    test_group group;
    auto& loop = group.loop();
    auto a = group.primary("a");
    if (std::stoi(a->sql("SHOW server_version_num")) >= 190000) {
        WARN("this version does not promote while its checkpointer is held: skipped");
        return;
    }
    auto b = group.standby("b", *a);
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
    {
        held_process held(checkpointer_of(*b));
        b->sql("SELECT pg_promote(false)");
        REQUIRE(b->wait_for("SELECT pg_is_in_recovery()", "f"));
        b->sql("INSERT INTO t VALUES (-1)");
        b->observe();
        b->kill_postmaster();
        held.kill();
    }
    must(loop.run(b->server().fence(platform::boot_now() + 3s, "test")));
    a->sql("INSERT INTO t SELECT generate_series(1, 100)");
    a->sql("CHECKPOINT");

    auto request = request_for(group, *a, 1);
    const auto report = must(loop.run(postgres::rewind(b->server(), request)));
    INFO(report.text);
    CHECK(report.method == "pg_rewind");
    CHECK(report.lost.transactions == 1);
    CHECK(fs::exists(b->data() / "standby.signal"));
    must(loop.run(b->server().start_as_standby(40s, {a->conninfo_as("b"), ""})));
    CHECK(b->wait_for("SELECT count(*) FROM t", "100"));
    CHECK(b->wait_for("SELECT count(*) FROM t WHERE i < 0", "0"));
}

// Where the data directory is a mount point a clone leaves the old data inside.
TEST_CASE("a rewind neither deletes what a clone has set aside nor brings the source's") {
    test_group group;
    auto& loop = group.loop();
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    must(loop.run(a->server().ensure_slots({"repld_2"}, {})));
    must(loop.run(b->server().ensure_slots({"repld_1"}, {})));
    must(loop.run(b->server().follow(a->conninfo_as("b"), "repld_2")));
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_replication_slots WHERE active", "1"));
    must(loop.run(b->server().promote(2, platform::boot_now() + 10s)));
    b->sql("CHECKPOINT");
    a->sql("INSERT INTO t VALUES (-1)");
    const auto keep = [](const fs::path& folder) {
        fs::create_directories(folder / "base");
        std::ofstream(folder / "base" / "1259") << "old";
        return folder;
    };
    const fs::path old = keep(postgres::free_name_inside(a->data()));
    const fs::path old_wal = keep(postgres::free_name_inside(a->data() / "pg_wal"));
    if (std::stoi(b->sql("SHOW server_version_num")) < 150000) {  // its pg_rewind spares nothing
        const auto refused = loop.run(postgres::rewind(a->server(), request_for(group, *b, 2)));
        REQUIRE_FALSE(refused);
        CHECK(refused.error().code == errc::refused);
        for (const fs::path& folder : {old, old_wal}) {
            CHECK(text_of(folder / "base" / "1259") == "old");
            fs::remove_all(folder);
        }
        CHECK(must(loop.run(postgres::rewind(a->server(), request_for(group, *b, 2)))).method ==
              "pg_rewind");
        return;
    }
    keep(b->data() / "repld-old-7.DS_Store");

    // As an earlier version has called it.
    const fs::path exposed = keep(a->data() / "pg_wal" / "repld-old-3");
    const auto refused = loop.run(postgres::rewind(a->server(), request_for(group, *b, 2)));
    REQUIRE_FALSE(refused);
    CHECK(refused.error().code == errc::refused);
    CHECK(refused.error().detail.find("\"" + exposed.string() + "\"") != std::string::npos);
    CHECK(text_of(exposed / "base" / "1259") == "old");
    fs::rename(exposed, exposed.string() + ".DS_Store");

    const auto report = must(loop.run(postgres::rewind(a->server(), request_for(group, *b, 2))));
    CHECK(report.method == "pg_rewind");
    CHECK(text_of(old / "base" / "1259") == "old");
    CHECK(text_of(old_wal / "base" / "1259") == "old");
    CHECK(text_of(exposed.string() + ".DS_Store/base/1259") == "old");
    CHECK_FALSE(fs::exists(a->data() / "repld-old-7.DS_Store"));
}

// After a rewind that was interrupted the first file that is found may have no header.
TEST_CASE("lost commits are counted beside segments that nobody has written yet") {
    test_group group;
    auto a = group.primary("a");
    const lsn from = parse_lsn(a->sql("SELECT pg_current_wal_insert_lsn()")).value();
    for (int i = 0; i < 5; ++i) a->sql("INSERT INTO t VALUES (1)");
    const fs::path wal = group.path() / "wal";
    fs::copy(a->data() / "pg_wal", wal, fs::copy_options::recursive);
    constexpr std::uint64_t segment = 16 * 1024 * 1024;
    const auto written = postgres::segment_of(1, from, segment);
    for (unsigned i = 1; i <= 30; ++i) {
        const fs::path empty = wal / postgres::segment_name({1, written.number + 10 + i}, segment);
        std::ofstream(empty).flush();
        fs::resize_file(empty, segment);
    }
    const auto count = must(group.loop().run(postgres::count_wal(wal, {1, from}, segment, 20s)));
    CHECK(count.commits == 5);
    CHECK(count.end > from);
    CHECK_FALSE(count.missing);
    // Not "none": missing WAL cannot be counted.
    const auto beyond = must(group.loop().run(
        postgres::count_wal(wal, {1, lsn{from.value + 5 * segment}}, segment, 20s)));
    CHECK(beyond.missing);
}

TEST_CASE("lost transactions beyond a gap in the WAL are not passed over in silence") {
    test_group group;
    auto a = group.primary("a");
    const auto position = [&] {
        return parse_lsn(a->sql("SELECT pg_current_wal_flush_lsn()")).value_or(lsn{});
    };
    a->sql("SELECT pg_create_physical_replication_slot('keep', true)");
    a->sql("INSERT INTO t VALUES (0)");
    const lsn fork = position();
    a->sql("INSERT INTO t VALUES (1)");
    a->sql("SELECT pg_switch_wal()");
    a->sql("INSERT INTO t VALUES (2)");
    const std::string middle = a->sql("SELECT pg_walfile_name(pg_switch_wal())");
    a->sql("INSERT INTO t VALUES (3)");
    const wal_position end{1, position()};
    const auto count = [&](const char* aside) {
        return group.loop().run(
            postgres::set_lost_wal_aside(a->server(), fork, end, group.path() / aside, 60s));
    };
    CHECK(describe(count("whole")).starts_with("losing 3 transactions"));
    fs::remove(a->data() / "pg_wal" / middle);
    CHECK(describe(count("gap")).starts_with("losing at least 1 transactions"));
}

TEST_CASE("a rewind that is refused changes nothing") {
    test_group group;
    auto& loop = group.loop();
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    must(loop.run(b->server().freeze(5s)));
    must(loop.run(b->server().promote(2, platform::boot_now() + 10s)));
    auto request = request_for(group, *b, 3);
    request.limit = 2s;
    SECTION("the source never reaches the timeline") {
        const auto refused = loop.run(postgres::rewind(a->server(), request));
        REQUIRE_FALSE(refused);
        CHECK(refused.error().code == errc::refused);
    }
    SECTION("no hints and no checksums") {
        a->set({"wal_log_hints=off"});
        const bool checksums = a->observe().parameters.value().data_checksums;
        must(loop.run(a->server().stop(postgres::stop_mode::fast, 10s)));
        // initdb switches checksums on from 18 on.
        if (checksums)
            run_program(loop, {(bin_directory() / "pg_checksums").string(), "--disable", "-D",
                               a->data().string()});
        a->start();
        const auto refused = loop.run(postgres::rewind(a->server(), request));
        REQUIRE_FALSE(refused);
        CHECK(refused.error().message.find("wal_log_hints") != std::string::npos);
    }
    CHECK_FALSE(postgres::rewind_interrupted(request.state_directory));
    a->start();
    CHECK(a->observe().core.state == server_state::primary);
}

TEST_CASE("a source that refuses the login is not waited for") {
    test_group group;
    const auto source = group.primary("source");
    const boot_time begun = platform::boot_now();
    const auto asked = group.loop().run(
        postgres::wait_for_timeline(source->conninfo() + " user=nobody_here", 1, begun + 60s));
    REQUIRE_FALSE(asked);
    CHECK(asked.error().detail.find("nobody_here") != std::string::npos);
    CHECK(platform::boot_now() - begun < 50s);  // the deadline was not waited out
}

TEST_CASE("the wait for the source's checkpoint reports the error that it gets") {
    test_group group;
    const auto source = group.primary("source");
    std::string reason;
    const std::function<void(const std::string&)> report = [&](const auto& why) { reason = why; };
    CHECK_FALSE(group.loop().run(postgres::wait_for_timeline(
        source->conninfo() + " dbname=no_such_database", 2, platform::boot_now() + 2s, report)));
    CHECK(reason.find("no_such_database") != std::string::npos);
}

TEST_CASE("a directory with a marker counts as interrupted") {
    test_group group;
    CHECK_FALSE(postgres::rewind_interrupted(group.path()));
    std::ofstream(group.path() / "rewind-under-way") << "x\n";
    CHECK(postgres::rewind_interrupted(group.path()));
    must(postgres::clear_rewind_marker(group.path()));
    CHECK_FALSE(postgres::rewind_interrupted(group.path()));
}

TEST_CASE("only WAL from before the fork is fetched from the source") {
    const postgres::wal_fork fork{1, lsn{0x3011B60}, 16U * 1024 * 1024};
    const auto words = [](const std::string& name) {
        return "pg_rewind: error: could not open file \"/d/pg_wal/" + name +
               "\": No such file or directory\npg_rewind: error: could not find previous";
    };
    const auto is_common = [&](const std::string& name) {
        const auto missing = postgres::missing_segment(words(name), fork);
        REQUIRE(missing.has_value());
        return postgres::is_common(missing.value_or(postgres::wal_segment{}), fork);
    };
    CHECK(is_common("000000010000000000000002"));
    CHECK_FALSE(is_common("000000010000000000000003"));
    CHECK_FALSE(is_common("000000020000000000000002"));
    CHECK_FALSE(postgres::missing_segment(words("pg_control"), fork));
    CHECK_FALSE(postgres::missing_segment("something else", fork));
}

TEST_CASE("the fork is where the histories part") {
    using postgres::find_fork;
    const lsn x{100}, y{200}, z{300};
    CHECK_FALSE(find_fork({1, {}}, {1, {}}));
    const auto simple = find_fork({1, {}}, {4, {{1, x, ""}}});
    REQUIRE(simple);
    CHECK(simple->timeline == 1);
    CHECK(simple->at == x);
    const auto both = find_fork({2, {{1, y, ""}}}, {3, {{1, x, ""}}});
    REQUIRE(both);
    CHECK(both->at == x);
    const auto later = find_fork({2, {{1, x, ""}}}, {3, {{1, x, ""}, {2, z, ""}}});
    REQUIRE(later);
    CHECK(later->timeline == 2);
    CHECK(later->at == z);
}

TEST_CASE("no secret is on the command line of a program") {
    const auto made =
        must(postgres::for_program("host=h user=u password=secret sslpassword='sec ret'"));
    CHECK(made.text.find("sec") == std::string::npos);
    CHECK(made.text.find("service=repld") != std::string::npos);
    process::command program({"/bin/sh", "-c", "cat \"$PGSERVICEFILE\"; echo \"$PGPASSWORD\""});
    made.hand_secrets_to(program);
    const auto ran = must(run_task(process::run_command(std::move(program), 10s)));
    CHECK(ran.output == "[repld]\nsslpassword=sec ret\nsecret\n");
    // The owner's service has its own file.
    CHECK_FALSE(must(postgres::for_program("service=s sslpassword=x")).service);
    // A source that is gone does not keep them for hours.
    CHECK(made.text.find("tcp_user_timeout=10000") != std::string::npos);
    CHECK(made.text.find("wal_sender_timeout") == std::string::npos);
}
