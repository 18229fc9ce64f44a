// R13: a promotion under way counts as writable, begun by anybody and with any state of the files,
// also to a daemon that has just been started and knows nothing of it.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <fstream>

#include "server_fixture.hpp"

#include "platform/boottime.hpp"
#include "postgres/format/settings_file.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

// The file `promote` is gone and standby.signal is there: recovery has taken the promotion up and
// goes on replaying.
bool looks_like_a_standby(const test_server& s) {
    return !fs::exists(s.data() / "promote") && fs::exists(s.data() / "standby.signal");
}

// An archive that does not answer as long as the file is there.
class hanging_archive {
public:
    hanging_archive(test_group& group, test_server& s) : file_(group.path() / "hold") {
        s.sql("ALTER SYSTEM SET restore_command = 'while test -e " + file_.string() +
              "; do sleep 0.02; done; false'");
        // 13 reads it at the start only.
        must(group.loop().run(s.server().stop(postgres::stop_mode::fast, 10s)));
        s.start();
    }
    ~hanging_archive() { answer(); }
    hanging_archive(const hanging_archive&) = delete;
    hanging_archive& operator=(const hanging_archive&) = delete;
    void hang() { std::ofstream(file_).flush(); }
    void answer() {
        std::error_code ignored;
        fs::remove(file_, ignored);
    }

private:
    fs::path file_;
};

}  // namespace

TEST_CASE("a promotion that waits for the archive counts as writable to a new daemon") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    hanging_archive archive(group, *b);
    REQUIRE(
        b->wait_for("SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'", "1"));
    b->forget();
    CHECK(b->observe().core.state == server_state::standby);
    archive.hang();

    SECTION("and a standby that waits for it is one") {
        must(group.loop().run(b->server().freeze(2s)));
        group.loop().run_until([] { return false; }, 300ms);
        b->forget();
        for (int i = 0; i < 3; ++i) CHECK(b->observe().core.state == server_state::standby);
    }
    SECTION("the promotion") {
        b->sql("SELECT pg_promote(false)");
        REQUIRE(group.loop().run_until([&] { return looks_like_a_standby(*b); }));
        b->forget();
        const auto seen = b->observe();
        CHECK(seen.in_recovery);
        CHECK(seen.core.state == server_state::primary);
        CHECK(seen.promotion_under_way);
        CHECK(looks_like_a_standby(*b));  // it still did when it was looked at
        const auto refused = group.loop().run(b->server().freeze(1s));
        REQUIRE_FALSE(refused);
        CHECK(refused.error().code == errc::refused);
        archive.answer();
        CHECK(b->wait_for("SELECT pg_is_in_recovery()", "f"));
        CHECK(b->observe().core.state == server_state::primary);
    }
}

TEST_CASE("a promotion with much to replay counts as writable to a new daemon") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->sql("ALTER SYSTEM SET recovery_min_apply_delay = '1h'");
    b->sql("SELECT pg_reload_conf()");
    REQUIRE(b->wait_for("SHOW recovery_min_apply_delay", "1h"));
    // Replay waits with the first commit, and so before everything that follows.
    a->sql("INSERT INTO t VALUES (1)");
    a->sql("INSERT INTO t SELECT generate_series(1, 600000)");
    const std::string end = a->sql("SELECT pg_current_wal_flush_lsn()");
    REQUIRE(group.loop().run_until(
        [&] { return b->sql("SELECT pg_last_wal_receive_lsn() >= '" + end + "'") == "t"; }, 60s));
    CHECK(b->observe().core.state == server_state::standby);
    b->sql("SELECT pg_promote(false)");
    REQUIRE(group.loop().run_until([&] { return looks_like_a_standby(*b); }));
    int seen_under_way = 0;
    for (bool over = false; !over;) {
        b->forget();
        const auto seen = b->observe();
        REQUIRE(seen.core.state == server_state::primary);
        if (seen.in_recovery) ++seen_under_way;
        over = !seen.in_recovery;
    }
    WARN("looks at it while it replayed: " << seen_under_way);
    CHECK(seen_under_way > 0);
}

TEST_CASE("a standby that somebody promotes right after its freeze is not promoted again") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    must(group.loop().run(b->server().freeze(2s)));
    REQUIRE(b->sql("SELECT pg_promote()") == "t");
    const auto again = group.loop().run(b->server().promote(7, platform::boot_now() + 5s));
    REQUIRE_FALSE(again);
    CHECK(again.error().code == errc::refused);
    CHECK(b->observe().timeline == 2);
}

TEST_CASE("a replay that is paused stays paused when it is looked at") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->sql("SELECT pg_wal_replay_pause()");
    a->sql("INSERT INTO t VALUES (1)");
    REQUIRE(b->wait_for("SELECT pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn()", "t"));
    for (int i = 0; i < 5; ++i) {
        b->forget();
        const auto seen = b->observe();
        CHECK(seen.core.state == server_state::standby);
        CHECK(seen.replay_paused);
    }
    CHECK(b->sql("SELECT count(*) FROM t") == "0");
}

TEST_CASE("R14 a mistake in postgresql.conf keeps no standby from being cut off and promoted") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->set({"no_such_setting = 1"});
    // repld cannot comment the line out, so the server never reads the empty primary_conninfo.
    fs::permissions(b->data() / "postgresql.conf", fs::perms::owner_read);
    a->kill_postmaster();
    must(group.loop().run(b->server().freeze(2s)));
    CHECK(b->sql("SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'") == "0");
    const auto promoted =
        must(group.loop().run(b->server().promote(3, platform::boot_now() + 20s)));
    CHECK(promoted.timeline == 3);
}

TEST_CASE("R14 a standby is not frozen before its slow postmaster has read that") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    const pid_t postmaster = b->observe().postmaster;
    REQUIRE(postmaster > 0);
    // An earlier reload waits for the end of a file. All other processes find an empty one.
    const fs::path slow = b->data() / "slow.conf";
    REQUIRE(::mkfifo(slow.c_str(), 0644) == 0);
    b->set({"include 'slow.conf'"});
    REQUIRE(::kill(postmaster, SIGHUP) == 0);
    int pipe = -1;
    REQUIRE(group.loop().run_until([&] {
        if (pipe < 0) pipe = ::open(slow.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC);
        return pipe >= 0;
    }));
    fs::remove(slow);
    std::ofstream(slow) << "";
    const auto early = group.loop().run(b->server().freeze(2s));
    ::close(pipe);
    REQUIRE_FALSE(early);
    CHECK(early.error().code == errc::timed_out);
    must(group.loop().run(b->server().freeze(20s)));
    CHECK(b->sql("SELECT count(*) FROM pg_stat_wal_receiver") == "0");
}
