// ensure_slots() on real servers, with WAL that is recycled as early as PostgreSQL may.
#include <fstream>

#include "held_process.hpp"

#include "platform/boottime.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/observe/slot_consumer.hpp"

using namespace repld;
using namespace repld::testing;
using postgres::checkpoint_place;
using postgres::next_rewind_place;
using postgres::rewind_slot;

namespace {

lsn place_of(test_server& server, const std::string& slot) {
    for (const auto& each : server.observe().slots)
        if (each.name == slot) return each.restart;
    return {};
}

lsn redo_of(test_server& server) {
    return parse_lsn(server.sql("SELECT redo_lsn FROM pg_control_checkpoint()")).value();
}

std::string oldest_segment(const test_server& server) {
    std::string oldest;
    for (const auto& each : fs::directory_iterator(server.data() / "pg_wal")) {
        const std::string name = each.path().filename().string();
        if (name.size() == 24 && (oldest.empty() || name < oldest)) oldest = name;
    }
    return oldest;
}

// Several segments, and a checkpoint that lets those before it go.
void write_segments(test_server& server) {
    for (int i = 0; i < 3; ++i) {
        server.sql("INSERT INTO t VALUES (-1)");
        server.sql("SELECT pg_switch_wal()");
    }
    server.sql("CHECKPOINT");
}

}  // namespace

TEST_CASE("the slot for a rewind stands at the last checkpoint that all others have") {
    checkpoint_place waiting;
    const checkpoint_place first{lsn{100}, lsn{120}};
    const checkpoint_place second{lsn{200}, lsn{220}};
    const checkpoint_place third{lsn{300}, lsn{320}};
    CHECK(next_rewind_place(first, lsn{130}, waiting) == lsn{100});
    CHECK_FALSE(next_rewind_place(second, lsn{220}, waiting));  // its record is not there yet
    // The others never have the latest one, and the slot moves all the same.
    CHECK(next_rewind_place(third, lsn{221}, waiting) == lsn{200});
    CHECK_FALSE(next_rewind_place(third, lsn{221}, waiting));
    CHECK(next_rewind_place(third, lsn{321}, waiting) == lsn{300});
}

TEST_CASE("a former primary keeps the WAL that its rewind needs, however it stopped") {
    test_group group;
    auto& loop = group.loop();
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    const std::vector<std::string> slots{rewind_slot, "repld_2"};
    must(loop.run(a->server().ensure_slots(slots, {})));
    must(loop.run(b->server().follow(a->conninfo_as("b"), "repld_2")));
    write_segments(*a);
    a->sql("INSERT INTO t VALUES (1)");
    REQUIRE(b->wait_for("SELECT count(*) FROM t WHERE i = 1", "1"));
    const lsn common = redo_of(*a);
    REQUIRE(loop.run_until([&] {
        must(loop.run(a->server().ensure_slots(slots, {})));
        return place_of(*a, rewind_slot) == common;
    }));

    must(loop.run(b->server().freeze(5s)));
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_replication_slots WHERE active", "0"));
    a->sql("SELECT pg_switch_wal()");
    const std::string needed = a->sql("SELECT pg_walfile_name('" + to_string(common) + "')");
    for (int i = 0; i < 2; ++i) {
        write_segments(*a);
        must(loop.run(a->server().ensure_slots(slots, {})));
    }
    CHECK(place_of(*a, rewind_slot) == common);
    const bool crash = GENERATE(false, true);
    CAPTURE(crash);
    a->observe();
    if (crash) a->kill_postmaster();
    must(loop.run(a->server().fence(platform::boot_now() + 5s, "test")));
    // Tried again and again, as where the new primary refuses the connection.
    for (int i = 0; i < 2; ++i) {
        must(loop.run(a->server().start_as_standby(20s)));
        const lsn far{~std::uint64_t{0} / 2};
        must(loop.run(a->server().ensure_slots(slots, {{"repld_2", far}})));
        a->sql("CHECKPOINT");
        must(loop.run(a->server().stop(postgres::stop_mode::fast, 10s)));
    }
    CHECK(oldest_segment(*a) <= needed);

    const auto promoted = must(loop.run(b->server().promote(3, platform::boot_now() + 10s)));
    write_segments(*b);
    b->sql("CHECKPOINT");
    REQUIRE(oldest_segment(*b).substr(8) > needed.substr(8));  // nothing to be had there
    postgres::rewind_request request;
    request.source_conninfo = b->conninfo();
    request.source_timeline = promoted.timeline;
    request.aside_directory = group.path() / "aside";
    request.state_directory = group.path() / "state";
    request.limit = 60s;
    fs::create_directories(request.state_directory);
    CHECK(must(loop.run(postgres::rewind(a->server(), request))).method == "pg_rewind");
}

TEST_CASE("a slot that has lost its WAL is made anew") {
    test_group group;
    auto a = group.primary("a");
    must(group.loop().run(a->server().ensure_slots({"repld_2"}, {})));
    a->sql("ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'");
    a->sql("SELECT pg_reload_conf()");
    REQUIRE(a->wait_for("SHOW max_slot_wal_keep_size", "16MB"));
    for (int i = 0; i < 3; ++i) write_segments(*a);
    REQUIRE(a->observe().slots.at(0).wal_status == "lost");
    must(group.loop().run(a->server().ensure_slots({"repld_2"}, {})));
    CHECK(a->observe().slots.at(0).wal_status == "reserved");
    auto b = group.standby("b", *a);
    must(group.loop().run(b->server().follow(a->conninfo_as("b"), "repld_2")));
    CHECK(a->wait_for("SELECT active FROM pg_replication_slots", "t"));
}

TEST_CASE("slots that nobody uses by design are never idle for too long") {
    test_group group;
    auto a = group.primary("a");
    if (a->observe().server_version < 180000) return;  // idle_replication_slot_timeout is new there
    a->sql("ALTER SYSTEM SET idle_replication_slot_timeout = '8s'");
    a->sql("SELECT pg_reload_conf()");
    const std::vector<std::string> slots{rewind_slot, "repld_2"};
    for (int i = 0; i < 9; ++i) {
        must(group.loop().run(a->server().ensure_slots(slots, {})));
        group.loop().run_until([] { return false; }, 1s);
    }
    write_segments(*a);
    CHECK(a->sql("SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'repld_rewind'") ==
          "reserved");
    // The owner's limit holds for a member that is away.
    CHECK(a->sql("SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'repld_2'") ==
          "lost");
}

TEST_CASE("wal_keep_size that an earlier version has raised comes back as it was") {
    test_group group;
    auto a = group.primary("a");
    const bool own = GENERATE(true, false);
    a->sql("ALTER SYSTEM SET wal_keep_size = '1048577MB'");
    a->sql("SELECT pg_reload_conf()");
    if (own) std::ofstream(a->data() / "repld.wal_keep_size") << "48MB";
    REQUIRE(a->wait_for("SHOW wal_keep_size", "1048577MB"));
    must(group.loop().run(a->server().keep_settings()));
    CHECK(a->wait_for("SHOW wal_keep_size", own ? "48MB" : "0"));
    CHECK_FALSE(fs::exists(a->data() / "repld.wal_keep_size"));
}

TEST_CASE("a slot in use tells whether its consumer lives") {
    test_group group;
    auto& loop = group.loop();
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    const auto ask = [&] {
        return must(loop.run(postgres::ask_slot_consumer(a->server(), "repld_2", 1s)));
    };
    using postgres::slot_consumer;
    CHECK(ask() == slot_consumer::none);
    must(loop.run(a->server().ensure_slots({"repld_2"}, {})));
    CHECK(ask() == slot_consumer::none);
    must(loop.run(b->server().follow(a->conninfo_as("b"), "repld_2")));
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_replication_slots WHERE active", "1"));
    REQUIRE(a->wait_for("SELECT state FROM pg_stat_replication", "streaming"));
    CHECK(ask() == slot_consumer::lives);
    // As after a cut of the power: the connection is there, and nobody at its other end.
    const held_process receiver(std::stoi(b->sql("SELECT pid FROM pg_stat_wal_receiver")));
    CHECK(ask() == slot_consumer::silent);
    must(loop.run(postgres::end_slot_consumer(a->server(), "repld_2", 2s)));
    CHECK(a->wait_for("SELECT count(*) FROM pg_replication_slots WHERE active", "0"));
}

TEST_CASE("the slot for a rewind takes no place that another node needs") {
    test_group group;
    auto a = group.primary("a");
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 10s)));
    a->set({"max_replication_slots = 2"});
    a->start();
    const auto names = [&] {
        return a->sql(
            "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM "
            "pg_replication_slots");
    };
    const auto ensure = [&](std::vector<std::string> slots) {
        must(group.loop().run(a->server().ensure_slots(std::move(slots), {})));
    };
    ensure({rewind_slot, "repld_2", "repld_3"});
    CHECK(names() == "repld_2 repld_3");
    ensure({rewind_slot, "repld_2"});
    CHECK(names() == "repld_2 repld_rewind");
    // Another one joins.
    ensure({"repld_2", "repld_4", rewind_slot});
    CHECK(names() == "repld_2 repld_4");
    CHECK_FALSE(group.loop().run(
        a->server().ensure_slots({"repld_2", "repld_4", "repld_5", rewind_slot}, {})));
}
