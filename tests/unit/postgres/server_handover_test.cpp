// Stop under watch, seal, catch up, and late effects of an earlier session.
#include <fstream>

#include "held_process.hpp"

#include "postgres/format/settings_file.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/postmaster.hpp"
#include "process/proc_table.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

void streams(test_server& s, const std::string& number) {
    REQUIRE(
        s.wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", number));
}

lsn received(test_server& s) {
    return *parse_lsn(s.sql("SELECT pg_last_wal_receive_lsn()"));
}

postgres::stop_report stop(test_group& group, test_server& s, std::chrono::milliseconds limit) {
    return must(group.loop().run(s.server().stop_watched({platform::boot_now() + limit})));
}

// Empty: it has none.
std::string title_of_walreceiver(const test_server& s) {
    const auto all = postgres::all_server_processes(s.data());
    REQUIRE(all);
    for (const auto& one : *all) {
        const auto words = process::command_line(one.pid);
        if (!words.empty() && words.front().starts_with("postgres: walreceiver"))
            return words.front();
    }
    return {};
}

bool all_gone(test_group& group, const test_server& s) {
    return group.loop().run_until([&] {
        const auto left = postgres::living_server_processes(s.data());
        return left && left->empty();
    });
}

}  // namespace

TEST_CASE("a watched stop tells where the shutdown checkpoint is, and the seal makes a standby") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    streams(*a, "1");
    a->observe();
    test_writer writer(group.loop(), a->conninfo());
    writer.during(50ms);
    const auto refused = group.loop().run(a->server().seal(1s));
    REQUIRE_FALSE(refused);
    CHECK(refused.error().code == errc::refused);
    CHECK_FALSE(fs::exists(a->data() / "standby.signal"));

    const boot_time begun = platform::boot_now();
    const auto report = stop(group, *a, 10s);
    WARN("stop: " << since(begun).count() << " ms");
    REQUIRE(report.stopped);
    CHECK(report.checkpoint.timeline == 1);
    // It has the record, which begins there, and nothing came after it.
    REQUIRE(all_gone(group, *a));
    CHECK(received(*b) > report.checkpoint.end);
    CHECK(received(*b).value - report.checkpoint.end.value < 200);
    // Again: it is stopped already.
    CHECK(stop(group, *a, 2s).checkpoint == report.checkpoint);

    must(group.loop().run(a->server().start_as_primary(10s)));
    CHECK(a->observe().core.state == server_state::primary);
    REQUIRE(stop(group, *a, 10s).stopped);
    REQUIRE(all_gone(group, *a));
    std::ofstream asked(a->data() / "promote");
    must(group.loop().run(a->server().seal(1s)));
    a->start();
    CHECK(a->observe().core.state == server_state::standby);
}

TEST_CASE("a stop does not wait for whom nothing can come from any more, and the seal ends them",
          "[timing]") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    streams(*a, "1");
    a->observe();
    // It confirms nothing, and its walsender waits for that.
    held_process held(pid_of(*b, "backend_type = 'walreceiver'"));
    const boot_time begun = platform::boot_now();
    const auto report = stop(group, *a, 60s);
    REQUIRE(report.stopped);
    CHECK(since(begun) < 30s);  // neither the limit nor wal_sender_timeout was waited out
    CHECK_FALSE(postgres::living_server_processes(a->data())->empty());
    must(group.loop().run(a->server().seal(2s)));
    CHECK(fs::exists(a->data() / "standby.signal"));
    // The standby still confirms nothing: they are ended, and until then nobody is told that it is
    // dead, nor that its postmaster has died.
    server_state seen = a->observe().core.state;
    CHECK(seen == server_state::unknown);
    const boot_time until = platform::boot_now() + 2s;
    while (seen == server_state::unknown && platform::boot_now() < until)
        seen = a->observe().core.state;
    CHECK(seen == server_state::stopped);
    CHECK(all_gone(group, *a));
    held.release();
    must(group.loop().run(a->server().start_as_standby(10s)));
    REQUIRE(group.loop().run_until([&] { return a->observe().core.position.has_value(); }));
    CHECK(a->observe().core.position->end > report.checkpoint.end);
}

TEST_CASE("a watched stop names who keeps the server", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    streams(*a, "1");
    a->observe();
    const bool walsender = GENERATE(true, false);
    CAPTURE(walsender);
    // A standby whose host is gone without a word confirms nothing.
    pending_statement busy(group.loop(), a->conninfo(), "SELECT pg_sleep(60)");
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1"));
    held_process held(walsender ? pid_of(*b, "backend_type = 'walreceiver'")
                                : pid_of(*a, "wait_event = 'PgSleep'"));
    a->sql("INSERT INTO t SELECT generate_series(1, 100000)");
    const auto report = stop(group, *a, 700ms);
    REQUIRE_FALSE(report.stopped);
    WARN(report.kept_by);
    const std::string word = walsender ? "walsender" : "SELECT";
    CHECK(report.kept_by.find(word) != std::string::npos);
    held.release();
    CHECK(stop(group, *a, 10s).stopped);
}

TEST_CASE("a server that was killed has no shutdown checkpoint") {
    test_group group;
    auto a = group.primary("a");
    a->observe();
    a->kill_postmaster();
    const auto failed = group.loop().run(a->server().stop_watched({platform::boot_now() + 2s}));
    REQUIRE_FALSE(failed);
    CHECK(failed.error().code == errc::io);
}

TEST_CASE("a candidate that is behind fetches WAL from a standby and is frozen again", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    auto c = group.standby("c", *a);
    streams(*a, "2");
    must(group.loop().run(b->server().freeze(2s)));
    a->sql("INSERT INTO t SELECT generate_series(1, 50000)");
    REQUIRE(c->wait_for("SELECT count(*) FROM t", "50000"));
    const auto ahead = must(group.loop().run(c->server().freeze(2s)));
    a->kill_postmaster();
    CHECK(*b->observe().core.position < ahead);

    const boot_time begun = platform::boot_now();
    const auto reached = must(group.loop().run(
        b->server().catch_up(c->conninfo_as("b"), ahead, platform::boot_now() + 8s)));
    WARN("catch up: " << since(begun).count() << " ms");
    CHECK(reached >= ahead);
    CHECK(b->sql("SHOW primary_conninfo").empty());
    CHECK(b->sql("SELECT count(*) FROM pg_stat_wal_receiver") == "0");

    // More than there is: it times out, and is frozen all the same.
    const auto more = group.loop().run(b->server().catch_up(
        c->conninfo_as("b"), {1, lsn{ahead.end.value + 1000000}}, platform::boot_now() + 1s));
    REQUIRE_FALSE(more);
    CHECK(more.error().code == errc::timed_out);
    CHECK(b->sql("SHOW primary_conninfo").empty());
    CHECK(b->sql("SELECT count(*) FROM pg_stat_wal_receiver") == "0");
    CHECK(c->wait_for("SELECT count(*) FROM pg_stat_replication", "0"));
}

TEST_CASE("a catch-up that times out still waits for a slow walreceiver to exit", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    streams(*a, "1");
    must(group.loop().run(b->server().freeze(2s)));
    const boot_time deadline = platform::boot_now() + 3s;
    std::optional<bool> frozen;
    const auto run = [](test_server& s, std::string source, boot_time by,
                        std::optional<bool>* has_no_walreceiver) -> task<void> {
        const wal_position never{1, lsn{~std::uint64_t{0} / 2}};
        const auto reached = co_await s.server().catch_up(std::move(source), never, by);
        *has_no_walreceiver = !reached && title_of_walreceiver(s).empty();
    };
    asio::co_spawn(group.loop().executor(), run(*b, a->conninfo_as("b"), deadline, &frozen),
                   asio::detached);
    REQUIRE(b->wait_for("SELECT status FROM pg_stat_wal_receiver", "streaming"));
    held_process walreceiver(std::stoi(b->sql("SELECT pid FROM pg_stat_wal_receiver")));
    group.loop().run_until([&] { return platform::boot_now() > deadline + 300ms; });
    walreceiver.release();
    REQUIRE(group.loop().run_until([&] { return frozen.has_value(); }));
    CHECK(frozen == true);
}

TEST_CASE("a walreceiver whose upstream has ended its timeline is frozen like any other") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    auto idle = group.standby("c", *b);
    auto restarting = group.standby("d", *b);
    streams(*b, "2");
    for (auto* s : {idle.get(), restarting.get()}) s->sql("SELECT pg_wal_replay_pause()");
    a->sql("INSERT INTO t VALUES (1)");
    for (auto* s : {idle.get(), restarting.get()}) {
        REQUIRE(s->wait_for("SELECT pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn()", "t"));
        s->observe();
    }
    must(group.loop().run(b->server().freeze(5s)));
    must(group.loop().run(b->server().promote(2, platform::boot_now() + 10s)));
    const auto shows = [&](const test_server& s, const std::string& word) {
        return group.loop().run_until(
            [&] { return title_of_walreceiver(s).find(word) != std::string::npos; }, 20s);
    };
    REQUIRE(shows(*idle, " idle"));
    REQUIRE(shows(*restarting, " idle"));
    // Nobody answers when it asks for the next timeline.
    const held_process silent(walsender_of(*b, "d"));
    restarting->sql("SELECT pg_wal_replay_resume()");
    REQUIRE(shows(*restarting, " restarting at "));

    for (auto* s : {idle.get(), restarting.get()}) {
        const auto position = must(group.loop().run(s->server().freeze(5s)));
        CHECK(position.timeline == 1);
        CHECK(title_of_walreceiver(*s).empty());
    }
}

TEST_CASE("while it catches up no commit rule counts the standby", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    streams(*a, "1");
    must(group.loop().run(b->server().freeze(2s)));
    bool done = false;
    const auto run = [](test_server& s, test_server& from, bool& ended) -> task<void> {
        wal_position never{1, lsn{~std::uint64_t{0} / 2}};
        auto r =
            co_await s.server().catch_up(from.conninfo_as("b"), never, platform::boot_now() + 1s);
        ended = !r;
    };
    asio::co_spawn(group.loop().executor(), run(*b, *a, done), asio::detached);
    CHECK(a->wait_for("SELECT application_name FROM pg_stat_replication", "_repld_catch_up"));
    CHECK(group.loop().run_until([&] { return done; }, 3s));
}

TEST_CASE("a statement that nobody waits for any more does not undo a freeze", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    streams(*a, "1");
    b->observe();
    const bool naive = GENERATE(true, false);
    CAPTURE(naive);
    // The backend is held up before it reads the statement; the sender gives up.
    held_process held(pid_of(*b, "application_name = 'repld'"));
    const std::string alter =
        "ALTER SYSTEM SET primary_conninfo = '" + a->conninfo_as("late") + "'";
    if (naive) {
        pending_statement sent(group.loop(), b->conninfo(), "SELECT 1");
        REQUIRE(sent.answered(5s));
    }
    CHECK_FALSE(
        group.loop().run(b->server().failover_query(alter, 100ms, postgres::disk_wait::possible)));
    if (naive) {
        // As another object, which knows nothing of the session, sees it: idle, and harmless.
        CHECK(b->sql("SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE "
                     "'ALTER SYSTEM SET%'") == "0");
    }
    const auto refused = group.loop().run(b->server().freeze(300ms));
    REQUIRE_FALSE(refused);
    CHECK(refused.error().code == errc::timed_out);
    held.release();
    must(group.loop().run(b->server().freeze(2s)));
    group.loop().run_until([] { return false; }, 300ms);
    CHECK(must(postgres::read_auto_setting(b->data(), "primary_conninfo")) == std::string());
    CHECK(b->sql("SELECT count(*) FROM pg_stat_wal_receiver") == "0");
}

TEST_CASE("sessions of an earlier daemon are ended", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    a->observe();
    held_process held(pid_of(*a, "application_name = 'repld'"));
    const std::string alter = "ALTER SYSTEM SET primary_conninfo = 'host=late'";
    CHECK_FALSE(
        group.loop().run(a->server().failover_query(alter, 100ms, postgres::disk_wait::possible)));
    a->forget();  // a new daemon
    const auto refused = group.loop().run(a->server().end_earlier_sessions(300ms));
    REQUIRE_FALSE(refused);
    CHECK(refused.error().code == errc::timed_out);
    held.release();
    group.loop().run_until([] { return false; }, 300ms);
    must(group.loop().run(a->server().end_earlier_sessions(2s)));
    CHECK_FALSE(must(postgres::read_auto_setting(a->data(), "primary_conninfo")));
}

TEST_CASE("a server that cannot be consistent without an upstream says so") {
    test_group group;
    auto a = group.primary("a");
    run_program(group.loop(),
                {(bin_directory() / "pg_basebackup").string(), "-d", a->conninfo(), "-D",
                 (group.path() / "b").string(), "-c", "fast", "-X", "none", "--no-slot", "-N"});
    auto b = group.adopt("b");
    b->set({"port=5402"});
    static_cast<void>(group.loop().run(b->server().start_as_standby(1s)).has_value());
    const bool said = group.loop().run_until(
        [&] {
            const auto seen = b->observe();
            return seen.core.state == server_state::starting && seen.core.wants_upstream;
        },
        10s);
    INFO(b->observe().core.reason);
    CHECK(said);
    CHECK_FALSE(a->observe().core.wants_upstream);
}

TEST_CASE("a look tells the ancestors of the timeline, and whether commits wait") {
    test_group group;
    auto a = group.primary("a");
    CHECK(a->observe().core.ancestors.empty());
    CHECK_FALSE(a->observe().core.commits_wait);
    auto b = group.standby("b", *a);
    streams(*a, "1");
    must(group.loop().run(b->server().freeze(2s)));
    const auto done = must(group.loop().run(b->server().promote(4, platform::boot_now() + 10s)));
    b->sql("ALTER SYSTEM SET synchronous_standby_names = 'x'");
    b->sql("SELECT pg_reload_conf()");
    REQUIRE(b->wait_for("SHOW synchronous_standby_names", "x"));
    CHECK_FALSE(b->observe().core.commits_wait);  // the owner's own names
    b->sql("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (\"_repld_hold\")'");
    b->sql("SELECT pg_reload_conf()");
    REQUIRE(group.loop().run_until([&] { return b->observe().core.commits_wait; }, 5s));
    const auto seen = b->observe();
    REQUIRE(seen.core.ancestors.size() == 1);
    CHECK(seen.core.ancestors[0] == wal_position{1, done.fork});
}
