// A server or a disk that hangs: told in time, and fenced all the same (faults K5 and D2).
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>

#include "held_process.hpp"

#include "postgres/server/control/kill.hpp"
#include "postgres/server/control/stale_locks.hpp"
#include "postgres/server/control/stop.hpp"
#include "postgres/server/server_files.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

// A file whose reader, or writer, waits for ever: as one on a disk that does not answer.
class hanging_file {
public:
    explicit hanging_file(fs::path path) : path_(std::move(path)) {
        fs::path aside = path_;
        aside += ".aside";
        if (fs::exists(path_)) fs::rename(path_, aside);
        REQUIRE(::mkfifo(path_.c_str(), 0600) == 0);
    }
    ~hanging_file() {
        // Both ends are there for a moment, again and again, until nobody waits any more.
        for (int i = 0; i < 50; ++i) {
            const int fd = ::open(path_.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC);
            ::usleep(2000);
            ::close(fd);
        }
        std::error_code ignored;
        fs::remove(path_, ignored);
    }
    hanging_file(const hanging_file&) = delete;
    hanging_file& operator=(const hanging_file&) = delete;

private:
    fs::path path_;
};

std::vector<std::unique_ptr<held_process>> hold_all(test_server& s, bool postmaster_only) {
    std::vector<std::unique_ptr<held_process>> held;
    const auto all = postgres::all_server_processes(s.data());
    REQUIRE(all);
    for (const auto& p : *all) {
        const bool postmaster = p.kind == postgres::server_process_kind::postmaster;
        if (postmaster || !postmaster_only) held.push_back(std::make_unique<held_process>(p.pid));
    }
    return held;
}

// Also returns how often a timer fired meanwhile.
template <class T>
std::pair<T, int> run_and_count_ticks(test_loop& loop, task<T> work) {
    struct counter {
        int ticks = 0;
        bool stopped = false;
    };
    auto shared = std::make_shared<counter>();
    auto tick = [](std::shared_ptr<counter> state) -> task<void> {
        while (!state->stopped) {
            asio::steady_timer timer(co_await asio::this_coro::executor, 5ms);
            co_await timer.async_wait(as_result);
            ++state->ticks;
        }
    };
    asio::co_spawn(loop.executor(), tick(shared), asio::detached);
    T answer = loop.run(std::move(work));
    shared->stopped = true;
    return {std::move(answer), shared->ticks};
}

// Fewer can also fire before and after a call that blocks the event loop.
constexpr int ticks_of_a_free_loop = 4;

}  // namespace

TEST_CASE("a server that hangs is unknown, with a reason", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    CHECK(a->observe().core.state == server_state::primary);
    const bool postmaster_only = GENERATE(false, true);
    CAPTURE(postmaster_only);
    auto held = hold_all(*a, postmaster_only);
    for (int i = 0; i < 3; ++i) {
        const auto [seen, ticks] = run_and_count_ticks(group.loop(), a->server().observe(1s));
        CHECK(seen.core.state == server_state::unknown);
        CHECK_FALSE(seen.core.reason.empty());
        if (i == 0) WARN(seen.core.reason);
        // Only the first look at a stopped backend waits.
        if (!postmaster_only && i == 0) CHECK(ticks >= ticks_of_a_free_loop);
    }
    held.clear();
    CHECK(group.loop().run_until([&] { return a->observe().core.state == server_state::primary; },
                                 5s));
}

TEST_CASE("a server without a free connection is not dead") {
    test_group group;
    auto a = group.primary("a");
    const bool has_walsender = GENERATE(true, false);
    CAPTURE(has_walsender);
    a->set({"max_connections = 12", "superuser_reserved_connections = 0",
            has_walsender ? "max_wal_senders = 5" : "max_wal_senders = 0"});
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 10s)));
    a->start();
    CHECK(a->observe().core.state == server_state::primary);
    const auto own = pid_of(*a, "application_name = 'repld'");
    std::vector<std::unique_ptr<pending_statement>> clients;
    clients.reserve(20);
    for (int i = 0; i < 16; ++i)
        clients.push_back(std::make_unique<pending_statement>(group.loop(), a->conninfo(),
                                                              "SELECT pg_sleep(90)"));
    group.loop().run_until([] { return false; }, 500ms);
    CHECK(a->observe().core.state == server_state::primary);
    CHECK(a->observe().core.position);
    // Even without the kept connection, whose place another client takes.
    REQUIRE(::kill(own, SIGTERM) == 0);
    group.loop().run_until([] { return false; }, 200ms);
    // Several, so that one of them has the place on a slow machine too.
    for (int i = 0; i < 4; ++i)
        clients.push_back(std::make_unique<pending_statement>(group.loop(), a->conninfo(),
                                                              "SELECT pg_sleep(90)"));
    group.loop().run_until([] { return false; }, 1s);
    const auto seen = a->observe();
    WARN(seen.core.reason);
    CHECK(seen.core.state == server_state::primary);
    CHECK(seen.by_files == !has_walsender);
    CHECK(seen.core.reason.empty() == has_walsender);
    CHECK(seen.senders.empty());
}

TEST_CASE("a data directory that does not answer is told, and does not stop a fence", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    CHECK(a->observe().core.state == server_state::primary);
    const auto all = postgres::all_server_processes(a->data());
    REQUIRE(all);
    auto pid_file = std::make_unique<hanging_file>(a->data() / "postmaster.pid");
    auto signal_file = std::make_unique<hanging_file>(a->data() / "standby.signal");

    const auto [seen, ticks] = run_and_count_ticks(group.loop(), a->server().observe(1s));
    CHECK(seen.core.state == server_state::unknown);
    CHECK(seen.core.stalled);
    WARN(seen.core.reason);
    CHECK(ticks >= ticks_of_a_free_loop);

    const auto [fenced, fence_ticks] =
        run_and_count_ticks(group.loop(), a->server().fence(platform::boot_now() + 1s, "test"));
    // Nobody can say that it is done, and it is done.
    REQUIRE_FALSE(fenced);
    CHECK(fenced.error().code == errc::timed_out);
    CHECK(fence_ticks >= ticks_of_a_free_loop);
    for (const auto& each : *all) CHECK_FALSE(postgres::lives({each.pid, each.start_ticks}));

    pid_file.reset();
    signal_file.reset();
    must(group.loop().run(a->server().fence(platform::boot_now() + 1s, "test")));
    CHECK(fs::exists(a->data() / "standby.signal"));
}

// R14: the files of a start that was ended would come after those of the freeze.
TEST_CASE("what an ended task has left to the disk can be waited for", "[timing]") {
    test_loop loop;
    postgres::server_controller server(loop.executor(), {});
    const auto ended = std::make_shared<std::atomic<bool>>(false);
    std::function<result<void>()> slow = [ended] {
        ::usleep(300000);
        *ended = true;
        return result<void>();
    };
    const auto late = loop.run(server.on_disk(std::move(slow), 20ms));
    CHECK(late.error().code == errc::timed_out);
    CHECK(loop.run(server.finish_disk_work(20ms)).error().code == errc::timed_out);
    CHECK_FALSE(*ended);
    CHECK(loop.run(server.finish_disk_work(10s)));
    CHECK(*ended);
}

TEST_CASE("a server that is started while a fence waits for the disk is ended, too", "[timing]") {
    // After a tenth of the time a look follows, file or not. The second server starts after it.
    const auto [time, started_after] = GENERATE(std::pair(20000ms, 500ms), std::pair(500ms, 250ms));
    CAPTURE(time.count());
    test_group group;
    auto a = group.primary("a");
    CHECK(a->observe().core.state == server_state::primary);
    const hanging_file signal_file(a->data() / "standby.signal");
    a->kill_postmaster();
    std::optional<result<void>> fenced;
    asio::co_spawn(group.loop().executor(),
                   store_answer(a->server().fence(platform::boot_now() + time, "test"), fenced),
                   asio::detached);
    group.loop().run_until([] { return false; }, started_after);  // nothing of it lives any more
    REQUIRE_FALSE(fenced);
    static_cast<void>(must(postgres::drop_stale_pid_file(a->data())));
    run_program(group.loop(), {(bin_directory() / "pg_ctl").string(), "start", "-s", "-W", "-D",
                               a->data().string(), "-l", a->data().string() + ".log"});
    CHECK(group.loop().run_until([&] { return fenced.has_value(); }, 6s));
    const auto left = postgres::living_server_processes(a->data());
    REQUIRE(left);
    CHECK(left->empty());
}

// The end of a promotion removes the file that the fence has written, and a supervisor is quick.
TEST_CASE("a server that was started before the last file of a fence is ended, unless a standby") {
    test_group group;
    auto a = group.primary("a");
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 10s)));
    const bool removed = GENERATE(true, false);
    CAPTURE(removed);
    if (!removed) must(postgres::put_standby_signal(a->data()));
    a->start();
    async::disk_worker disk;
    async::disk_worker looking;
    const postgres::earlier_signal before{true, true};
    must(group.loop().run(
        postgres::leave_fenced(disk, looking, a->data(), before, platform::boot_now() + 5s)));
    CHECK(fs::exists(a->data() / "standby.signal"));
    const auto left = postgres::living_server_processes(a->data());
    REQUIRE(left);
    CHECK(left->empty() == removed);
}

TEST_CASE("a feature's statement that hangs delays no observation and no freeze", "[timing]") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->observe();
    const auto hang = [](postgres::local_server& server) -> task<void> {
        static_cast<void>(co_await server.query_value("SELECT pg_sleep(60)", 60s));
    };
    asio::co_spawn(group.loop().executor(), hang(b->server()), asio::detached);
    REQUIRE(group.loop().run_until(
        [&] {
            return b->sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") ==
                   "1";
        },
        10s));
    const auto seen = b->observe();
    CHECK(seen.core.state == server_state::standby);
    CHECK_FALSE(seen.by_files);
    must(group.loop().run(b->server().freeze(5s)));
    b->sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
    CHECK(must(group.loop().run(b->server().query_value("SELECT 1", 5s))) == "1");
}

TEST_CASE("the features' session survives a full max_connections and keeps no walsender",
          "[timing]") {
    test_group group;
    auto a = group.primary("a");
    a->set({"max_connections = 6", "superuser_reserved_connections = 0", "max_wal_senders = 5"});
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 10s)));
    a->start();
    const auto ask = [&](const char* sql) {
        return must(group.loop().run(a->server().query_value(sql, 5s)));
    };
    const char* const type = "SELECT backend_type FROM pg_stat_get_activity(pg_backend_pid())";
    const bool was_open = GENERATE(true, false);
    a->observe();
    if (was_open) ask(type);
    std::vector<std::unique_ptr<pending_statement>> clients;
    REQUIRE(group.loop().run_until(
        [&] {
            clients.push_back(std::make_unique<pending_statement>(group.loop(), a->conninfo(),
                                                                  "SELECT pg_sleep(90)"));
            return must(group.loop().run(
                       a->server().failover_query("SELECT count(*) FROM pg_stat_activity WHERE "
                                                  "backend_type = 'client backend'",
                                                  5s, postgres::disk_wait::never))) == "6";
        },
        20s));
    CHECK(ask(type) == (was_open ? "client backend" : "walsender"));
    CHECK(group.loop().run_until([&] { return a->observe().senders.empty(); }, 5s));
}
