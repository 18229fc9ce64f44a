// The owner's commands in place of repld's own ways: the server's answer counts, not the exit code.
#include "server_fixture.hpp"

#include <fstream>

#include "platform/boottime.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

bool says(const std::string& text, const std::string& part) {
    return text.find(part) != std::string::npos;
}

std::string pg_ctl_line(const test_server& s, const std::string& action) {
    return (bin_directory() / "pg_ctl").string() + " " + action + " -D " + s.data().string() +
           " -l " + s.data().string() + ".log";
}

result<postgres::promotion> promote_to_2(test_group& group, test_server& s, duration limit) {
    return group.loop().run(s.server().promote(2, platform::boot_now() + limit));
}

}  // namespace

TEST_CASE("postgres.service.promote promotes the server") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    const std::string exit_code = GENERATE("0", "1");
    b->service.promote = "echo so be it; " + pg_ctl_line(*b, "promote -W") + "; exit " + exit_code;
    b->forget();
    CHECK(must(promote_to_2(group, *b, 30s)).timeline == 2);
    CHECK(b->sql("SELECT pg_is_in_recovery()") == "f");
    CHECK(b->observe().core.state == server_state::primary);
    CHECK(says(b->notes, "postgres.service.promote: so be it\n"));
}

TEST_CASE("a postgres.service.promote that does not promote costs nobody the primary") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->service.promote = GENERATE("true", "echo not today; exit 3", "sleep 60");
    b->forget();
    CHECK(must(promote_to_2(group, *b, 10s)).timeline == 2);
    CHECK(says(b->notes, "did not promote"));
}

TEST_CASE("a postgres.service.promote that is cut off promotes nothing later") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    b->service.promote = "(sleep 3; " + pg_ctl_line(*b, "promote -W") + ") & wait";
    b->forget();
    REQUIRE_FALSE(promote_to_2(group, *b, 1s));
    group.loop().run_until([] { return false; }, 4s);
    CHECK(b->sql("SELECT pg_is_in_recovery()") == "t");
}

TEST_CASE("postgres.service.restart starts what was stopped, postgres.service.reload reloads") {
    test_group group;
    auto a = group.primary("a");
    a->service.restart = "echo again; " + pg_ctl_line(*a, "restart -s");
    a->service.reload = "echo reads; " + pg_ctl_line(*a, "reload -s");
    a->forget();
    a->set({"work_mem = '5MB'"});
    must(group.loop().run(a->server().reload(10s)));
    CHECK(a->wait_for("SHOW work_mem", "5MB"));
    CHECK(says(a->notes, "postgres.service.reload: reads\n"));
    a->server().start_by_restart();
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 30s)));
    must(group.loop().run(a->server().start_as_primary(30s)));
    CHECK(a->sql("SELECT pg_is_in_recovery()") == "f");
    CHECK(says(a->notes, "postgres.service.restart: again\n"));
    // Only that start.
    must(group.loop().run(a->server().stop(postgres::stop_mode::fast, 30s)));
    a->notes.clear();
    must(group.loop().run(a->server().start_as_primary(30s)));
    CHECK_FALSE(says(a->notes, "postgres.service.restart"));
}

TEST_CASE("a standby's start does not wait for postgres.service.start, but the next stop does") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    must(group.loop().run(b->server().stop(postgres::stop_mode::fast, 30s)));
    const std::string go = b->data().string() + ".go";
    b->service.start = pg_ctl_line(*b, "start -s") + "; until [ -e " + go +
                       " ]; do sleep 0.05; done; sleep 0.5; echo no luck; exit 3";
    b->service.stop = "echo stopping; " + pg_ctl_line(*b, "stop -s");
    b->forget();
    must(group.loop().run(b->server().start_as_standby(30s)));
    CHECK(b->sql("SELECT pg_is_in_recovery()") == "t");
    std::ofstream(go).close();
    must(group.loop().run(b->server().stop(postgres::stop_mode::fast, 30s)));
    const auto stopped = b->notes.find("postgres.service.stop: stopping");
    REQUIRE(stopped != std::string::npos);
    CHECK(b->notes.find("postgres.service.start failed") < stopped);
}

TEST_CASE("a postgres.service.start that never returns is killed, and the standby stays up") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    must(group.loop().run(b->server().stop(postgres::stop_mode::fast, 30s)));
    b->service.start = pg_ctl_line(*b, "start -s") + "; sleep 600";
    b->forget();
    must(group.loop().run(b->server().start_as_standby(3s)));
    const auto reported = [&b] { return says(b->notes, "postgres.service.start failed"); };
    group.loop().run_until(reported, 30s);
    CHECK(reported());
    CHECK(b->sql("SELECT pg_is_in_recovery()") == "t");
}

TEST_CASE("a postgres.service.start that fails before the server is up fails the start") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    must(group.loop().run(b->server().stop(postgres::stop_mode::fast, 30s)));
    b->service.start = "echo not today; exit 3";
    b->forget();
    const auto started = group.loop().run(b->server().start_as_standby(30s));
    REQUIRE_FALSE(started);
    CHECK(says(started.error().detail, "not today"));
}
