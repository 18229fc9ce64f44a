// Commits whose wait for standbys was cancelled, on real servers.
#include "held_process.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

// Commits one row, then stays for a while, as a client that was told of success.
task<void> commit_and_stay(std::string conninfo, std::shared_ptr<bool> answered) {
    auto opened = co_await open_client(std::move(conninfo));
    if (!opened) co_return;
    auto done = co_await (*opened)->query_simple("INSERT INTO t VALUES (1)", 60s);
    *answered = done.has_value();
    static_cast<void>(co_await (*opened)->query_simple("SELECT pg_sleep(30)", 60s));
}

std::shared_ptr<bool> committing_client(test_group& group, test_server& s) {
    auto answered = std::make_shared<bool>(false);
    asio::co_spawn(group.loop().executor(), commit_and_stay(s.conninfo_as("app"), answered),
                   asio::detached);
    return answered;
}

// The findings of the looks within a while.
std::vector<postgres::sync_wait> found(test_server& s, test_group& group, int looks) {
    std::vector<postgres::sync_wait> all;
    for (int i = 0; i < looks; ++i) {
        for (auto& w : s.observe().cancelled_waits) all.push_back(std::move(w));
        group.loop().run_until([] { return false; }, 50ms);
    }
    return all;
}

}  // namespace

TEST_CASE("a cancelled wait for standbys is found, an ended or confirmed one is not") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
    a->sql("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (b)'");
    a->sql("SELECT pg_reload_conf()");
    REQUIRE(a->wait_for("SELECT sync_state FROM pg_stat_replication", "quorum"));
    held_process held(pid_of(*b, "backend_type = 'walreceiver'"));

    const auto answered = committing_client(group, *a);
    REQUIRE(group.loop().run_until([&] { return a->observe().sync_waits.size() == 1; }));
    CHECK(found(*a, group, 12).empty());
    const auto waiting = a->observe().sync_waits.at(0);
    CHECK(waiting.application == "app");

    SECTION("cancelled") {
        a->sql("SELECT pg_cancel_backend(" + std::to_string(waiting.pid) + ")");
        REQUIRE(group.loop().run_until([&] { return *answered; }));
        const auto cancelled = found(*a, group, 6);
        REQUIRE(cancelled.size() == 1);
        CHECK(cancelled.at(0).session == waiting.session);
        CHECK(cancelled.at(0).statement == waiting.statement);
        // The look tells numbers; names are asked for only for the sessions that it reports.
        CHECK(cancelled.at(0).user == "postgres");
        CHECK(cancelled.at(0).database == "postgres");
    }
    SECTION("ended") {
        a->sql("SELECT pg_terminate_backend(" + std::to_string(waiting.pid) + ")");
        CHECK(found(*a, group, 6).empty());
        CHECK_FALSE(*answered);
    }
    SECTION("confirmed") {
        held.release();
        REQUIRE(group.loop().run_until([&] { return *answered; }));
        CHECK(found(*a, group, 6).empty());
    }
    SECTION("confirmed, but several looks come before the session runs again") {
        held_process session(waiting.pid);
        const auto released = std::chrono::steady_clock::now();
        held.release();
        REQUIRE(a->wait_for(
            "SELECT replay_lsn = pg_current_wal_flush_lsn() FROM pg_stat_replication", "t"));
        for (int look = 0; look < 3; ++look) CHECK(a->observe().sync_waits.size() == 1);
        const bool was_brief = std::chrono::steady_clock::now() - released < 500ms;
        session.release();
        REQUIRE(group.loop().run_until([&] { return *answered; }));
        if (was_brief) CHECK(found(*a, group, 6).empty());
    }
    SECTION("a look sees the release before it sees the new list") {
        a->sql("ALTER SYSTEM SET synchronous_standby_names = ''");
        REQUIRE(::kill(checkpointer_of(*a), SIGHUP) == 0);
        REQUIRE(group.loop().run_until([&] { return *answered; }));
        CHECK(a->observe().cancelled_waits.empty());
        a->sql("SELECT pg_reload_conf()");
        REQUIRE(a->wait_for("SHOW synchronous_standby_names", ""));
        CHECK(found(*a, group, 6).empty());
    }
    SECTION("nobody has to wait any more") {
        a->sql("ALTER SYSTEM SET synchronous_standby_names = ''");
        a->sql("SELECT pg_reload_conf()");
        REQUIRE(group.loop().run_until([&] { return *answered; }));
        CHECK(found(*a, group, 6).empty());
    }
}

TEST_CASE("a commit that is released while no flushed position moves was not cancelled") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
    a->sql("ALTER SYSTEM SET synchronous_commit = remote_apply");
    a->sql("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (b)'");
    a->sql("SELECT pg_reload_conf()");
    REQUIRE(a->wait_for("SELECT sync_state FROM pg_stat_replication", "quorum"));
    held_process replay(pid_of(*b, "backend_type = 'startup'"));

    const auto answered = committing_client(group, *a);
    REQUIRE(group.loop().run_until([&] { return a->observe().sync_waits.size() == 1; }));
    REQUIRE(
        a->wait_for("SELECT flush_lsn = pg_current_wal_flush_lsn() FROM pg_stat_replication", "t"));
    CHECK(found(*a, group, 12).empty());
    replay.release();
    REQUIRE(group.loop().run_until([&] { return *answered; }));
    CHECK(found(*a, group, 6).empty());
}
