// The ends of a server's processes that are reported without a look.
#include <sched.h>
#include <sys/shm.h>

#include <cstring>

#include "catch.hpp"
#include "held_process.hpp"
#include "postgres/server/control/kill.hpp"
#include "process/proc_table.hpp"
#include "slow_to_exit.hpp"

using namespace repld;
using namespace repld::testing;

TEST_CASE("a death is told once, and a fence at that moment leaves no process") {
    test_group group;
    auto a = group.primary("a");
    const pid_t postmaster = a->observe().postmaster;
    const pid_t checkpointer = checkpointer_of(*a);
    held_process child(checkpointer);
    int deaths = 0;
    std::optional<bool> fenced;
    a->server().watch([&] {
        ++deaths;
        asio::co_spawn(group.loop().executor(), a->server().fence(platform::boot_now(), "died"),
                       [&](const std::exception_ptr& thrown, const result<void>& done) {
                           fenced = !thrown && done.has_value();
                       });
    });
    REQUIRE(::kill(postmaster, SIGKILL) == 0);
    REQUIRE(group.loop().run_until([&] { return fenced.has_value(); }, 10s));
    CHECK(*fenced);
    CHECK_FALSE(process::is_alive(postmaster));
    CHECK_FALSE(process::is_alive(checkpointer));
    CHECK(a->observe().core.state == server_state::stopped);
    CHECK(deaths == 1);
}

TEST_CASE("a fence need not wait until the kernel has freed the memory of the orphans") {
    test_group group;
    auto a = group.primary("a");
    const pid_t checkpointer = checkpointer_of(*a);
    held_process child(checkpointer);  // does not end by itself
    a->kill_postmaster();
    must(group.loop().run(
        a->server().fence(platform::boot_now(), "died", postgres::ended_when::exiting)));
    const auto left = process::look_up(checkpointer);
    CHECK((!left || left->exits));
    CHECK(std::filesystem::exists(a->data() / "standby.signal"));
    bool waited = false;
    asio::co_spawn(group.loop().executor(), a->server().await_exits(10s),
                   [&](const std::exception_ptr& thrown) { waited = !thrown; });
    REQUIRE(group.loop().run_until([&] { return waited; }, 20s));
    CHECK(must(postgres::living_server_processes(a->data())).empty());
    CHECK(a->observe().core.state == server_state::stopped);
}

TEST_CASE("R29 a process that is blocked in its exit counts as ended") {
    const slow_to_exit orphan;
    if (orphan.pid() <= 0) {
        WARN("skipped: this user can make no namespace for processes");
        return;
    }
    const auto seen = process::look_up(orphan.pid());
    REQUIRE(seen.has_value());
    test_group group;
    auto a = group.primary("a");
    async::disk_worker looking(duration::zero());
    const auto kill = [&](postgres::ended_when ended, duration limit) {
        const postgres::server_process noted{orphan.pid(), seen->start_ticks};
        return group.loop().run(postgres::kill_all(looking, a->data(), {noted},
                                                   platform::boot_now() + limit,
                                                   postgres::second_look::own, ended));
    };
    CHECK(kill(postgres::ended_when::exiting, 10s).has_value());
    CHECK(kill(postgres::ended_when::gone, 10s).has_value());
    CHECK(::kill(orphan.pid(), 0) == 0);
}

TEST_CASE("R29 a process is not gone until it has released its shared memory") {
    // PostgreSQL refuses to start while the old segment is attached.
    constexpr std::size_t size = 256U << 20U;
    const int segment = ::shmget(IPC_PRIVATE, size, 0600);
    REQUIRE(segment >= 0);
    void* const memory = ::shmat(segment, nullptr, 0);
    REQUIRE(::shmctl(segment, IPC_RMID, nullptr) == 0);
    const pid_t child = ::fork();
    REQUIRE(child >= 0);
    if (child == 0) {
        std::memset(memory, 1, size);
        ::kill(::getpid(), SIGSTOP);
        ::_exit(0);
    }
    ::waitpid(child, nullptr, WUNTRACED);
    const postgres::server_process noted{child, process::look_up(child).value().start_ticks};
    ::kill(child, SIGKILL);
    while (!postgres::has_ended(noted, postgres::ended_when::gone)) ::sched_yield();
    shmid_ds status{};
    CHECK(::shmctl(segment, IPC_STAT, &status) == 0);
    CHECK(status.shm_nattch == 1);  // This process.
    ::waitpid(child, nullptr, 0);
    ::shmdt(memory);
}

TEST_CASE("the end of a standby's stream is told without a look") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    int changes = 0;
    b->server().watch_files([&] { ++changes; });
    REQUIRE(group.loop().run_until([&] { return b->observe().core.streaming; }, 10s));
    changes = 0;
    CHECK_FALSE(group.loop().run_until([&] { return changes > 0; }, 200ms));
    a->kill_postmaster();
    CHECK(group.loop().run_until([&] { return changes > 0; }, 5s));
}

TEST_CASE("a freeze that drains takes the WAL that is on its way, but not for ever") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    REQUIRE(group.loop().run_until([&] { return b->observe().core.streaming; }, 10s));
    SECTION("the stream ends") {
        held_process receiver(b->observe().walreceiver);
        a->sql("CREATE TABLE on_its_way ()");
        const lsn written = a->observe().wal_end;
        REQUIRE(a->wait_for(
            "SELECT sent_lsn >= '" + to_string(written) + "' FROM pg_stat_replication", "t"));
        a->kill_postmaster();
        asio::steady_timer slow(group.loop().executor(), 300ms);
        slow.async_wait([&](const boost::system::error_code& ended) {
            if (!ended) receiver.release();
        });
        CHECK(must(group.loop().run(b->server().freeze(20s, 10s))).end >= written);
    }
    SECTION("it goes on") {
        must(group.loop().run(b->server().freeze(20s, 100ms)));
        CHECK(b->observe().walreceiver == 0);
    }
}
