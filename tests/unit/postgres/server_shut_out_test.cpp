// A server that lives and lets no session of repld in: its role, the end of its WAL, and the
// orders that it takes all the same.
#include <unistd.h>

#include "held_process.hpp"

#include "postgres/server/postmaster.hpp"
#include "process/proc_table.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

// "peer" became "scram-sha-256" for local users; replication goes on.
void ask_for_passwords(test_server& s) {
    std::ofstream(s.data() / "pg_hba.conf") << "local all all scram-sha-256\n"
                                               "local replication all trust\n";
    const auto alive = postgres::find_postmaster(s.data());
    REQUIRE(alive);
    REQUIRE(alive->has_value());
    REQUIRE(::kill((*alive)->file.pid, SIGHUP) == 0);
}

void let_in_again(test_server& s) {
    std::ofstream(s.data() / "pg_hba.conf") << "local all all trust\nlocal replication all trust\n";
    REQUIRE(::kill((*postgres::find_postmaster(s.data())).value().file.pid, SIGHUP) == 0);
}

std::size_t logins_that_wait(test_server& s) {
    std::size_t number = 0;
    const auto all = postgres::all_server_processes(s.data());
    REQUIRE(all);
    for (const auto& p : *all) {
        const auto words = process::command_line(p.pid);
        if (!words.empty() && words.front().ends_with("waiting")) ++number;
    }
    return number;
}

}  // namespace

TEST_CASE("a primary that asks the local superuser for a password is one to a new daemon") {
    test_group group;
    auto a = group.primary("a");
    a->sql("INSERT INTO t SELECT generate_series(1, 1000)");
    const lsn before = a->observe().wal_end;
    // The kept session hides it; another login does not.
    ask_for_passwords(*a);
    REQUIRE(group.loop().run_until(
        [&] { return !group.loop().run(a->server().check_login(2s)).has_value(); }, 5s));
    CHECK(a->observe().core.state == server_state::primary);
    a->forget();
    const auto seen = a->observe();
    CHECK(seen.core.state == server_state::primary);
    CHECK(seen.by_files);
    CHECK(seen.login_failure.value().kind == error_kind::login_rejected);
    CHECK_FALSE(seen.parameters);
    REQUIRE(seen.core.position);
    CHECK(seen.core.position->timeline == 1);
    CHECK(seen.core.position->end >= before);
    let_in_again(*a);
    CHECK(group.loop().run_until([&] { return !a->observe().by_files; }, 5s));
}

TEST_CASE("a standby that lets nobody in is frozen, followed and promoted by files and signals") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
    a->sql("INSERT INTO t SELECT generate_series(1, 1000)");
    // The title of a walreceiver says "streaming" only after its first flush.
    REQUIRE(b->wait_for("SELECT count(*) FROM t", "1000"));
    ask_for_passwords(*b);
    REQUIRE(group.loop().run_until(
        [&] { return !group.loop().run(b->server().check_login(2s)).has_value(); }, 5s));
    b->forget();
    auto seen = b->observe();
    CHECK(seen.core.state == server_state::standby);
    CHECK(seen.by_files);
    CHECK(seen.core.streaming);

    const auto frozen = must(group.loop().run(b->server().freeze(5s)));
    CHECK(frozen.timeline == 1);
    a->sql("INSERT INTO t SELECT generate_series(1, 1000)");
    const auto later = must(group.loop().run(b->server().freeze(5s)));
    CHECK(later == frozen);
    CHECK(later.end < a->observe().wal_end);

    must(group.loop().run(b->server().follow(a->conninfo_as("b"), "")));
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
    const lsn end = a->observe().wal_end;
    CHECK(group.loop().run_until(
        [&] {
            seen = b->observe();
            return seen.core.position && seen.core.position->end >= end;
        },
        5s));

    must(group.loop().run(b->server().freeze(5s)));
    const auto promoted =
        must(group.loop().run(b->server().promote(3, platform::boot_now() + 20s)));
    CHECK(promoted.timeline == 3);
    seen = b->observe();
    CHECK(seen.core.state == server_state::primary);
    CHECK(seen.by_files);
    let_in_again(*b);
    CHECK(b->sql("SELECT count(*) FROM t") == "2000");
}

TEST_CASE("a lock on a catalogue ends no session of repld, and keeps no new daemon from knowing") {
    test_group group;
    auto a = group.primary("a");
    CHECK(a->observe().core.state == server_state::primary);
    pending_statement lock(group.loop(), a->conninfo(),
                           "LOCK TABLE pg_authid, pg_database IN ACCESS EXCLUSIVE MODE; "
                           "SELECT pg_sleep(60)");
    group.loop().run_until([] { return false; }, 500ms);
    for (int i = 0; i < 3; ++i) {
        const auto seen = a->observe();
        CHECK(seen.core.state == server_state::primary);
        CHECK_FALSE(seen.by_files);
    }
    const auto login = group.loop().run(a->server().check_login(2s));
    REQUIRE_FALSE(login);
    CHECK(login.error().code == errc::timed_out);

    a->forget();
    // Each look that begins a login of its own would leave one behind, until none is free.
    for (int i = 0; i < 6; ++i) {
        const auto seen = a->observe();
        CHECK(seen.core.state == server_state::primary);
        CHECK(seen.by_files);
    }
    CHECK(logins_that_wait(*a) <= 2);
    must(group.loop().run(a->server().fence(platform::boot_now() + 5s, "test")));
}
