#include "node/health.hpp"

#include "catch.hpp"
#include "node/task_health.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

struct health_fixture {
    logging::logger log{logging::options{logging::level::error, logging::format::text}};
    boot_time now = boot_time{} + 1h;
    health_monitor health{log, [this] { return now; }};
    task_health tasks{health};
    std::uint64_t task = 0;

    void run(const server_task& what, bool ok, duration takes = 3s) {
        tasks.begin(++task, what);
        now += takes;
        tasks.see(server_task_done{task, ok, ok ? "" : "disk full", std::nullopt}, now);
    }
    void observe(server_state state, duration later) {
        now += later;
        server_observation seen;
        seen.state = state;
        seen.streaming = state == server_state::standby;
        tasks.see(server_seen{seen}, now);
    }
};

}  // namespace

TEST_CASE("health: only a failure that persists is a problem, until it works or is abandoned") {
    health_fixture f;
    const activity work{cause_id::slots, "keep the slots", "Make room."};
    const error full{errc::io, "disk full", "It was password=hunter2 here."};
    f.health.failed(work, full);
    f.now += 20s;
    CHECK(f.health.problems().empty());
    f.health.failed(work, full);
    REQUIRE(f.health.problems().size() == 1);
    const diagnostic problem = f.health.problems().front();
    CHECK(problem.text.starts_with("could not keep the slots: disk full"));
    CHECK(problem.text.find("hunter2") == std::string::npos);
    CHECK(problem.hint == "Make room.");
    SECTION("works") {
        f.health.report(work, result<void>());
    }
    SECTION("abandoned") {
        f.now += 5min;
    }
    CHECK(f.health.problems().empty());
    f.health.failed(work, full);
    CHECK(f.health.problems().empty());
}

TEST_CASE("health: any server task is reported until the server is in service") {
    health_fixture f;
    for (int i = 0; i < 3; ++i) f.run(seal_server{}, false);
    REQUIRE(f.health.problems().size() == 1);
    CHECK(f.health.problems().front().text.ends_with("disk full"));
    f.observe(server_state::stopped, 30s);
    CHECK(f.health.problems().size() == 1);
    f.observe(server_state::standby, 1s);
    CHECK(f.health.problems().empty());
}

TEST_CASE("health: a failure stands during a long retry; a cancelled task has not failed") {
    health_fixture f;
    f.run(rejoin_server{}, false);
    f.tasks.begin(++f.task, rejoin_server{});
    for (int i = 0; i < 20; ++i) f.observe(server_state::stopped, 30s);
    CHECK(f.health.problems().size() == 1);
    f.run(rejoin_server{}, true);
    f.tasks.begin(++f.task, start_standby{});
    f.tasks.see(server_task_done{f.task - 1, false, "cancelled", std::nullopt}, f.now);
    f.observe(server_state::stopped, 30s);
    CHECK(f.health.problems().empty());
}

TEST_CASE("health: restoring the old commit rule does not hide that the new one fails") {
    health_fixture f;
    const set_commit_rule wanted{{{2}, 1}, {}};
    for (int i = 0; i < 2; ++i) {
        f.run(wanted, false);
        f.run(set_commit_rule{}, true);
    }
    CHECK(f.health.problems().size() == 1);
    f.run(wanted, true);
    CHECK(f.health.problems().empty());
}

TEST_CASE("a rejected login is reported without the activities that it fails") {
    health_fixture f;
    std::vector<diagnostic> login{{.text = "cannot log in", .cause = error_kind::login_rejected}};
    f.health.add_source([&] { return login; });
    for (int attempt = 0; attempt < 2; ++attempt) {
        f.now += health_monitor::grace;
        const activity slots{cause_id::slots, "keep the slots"};
        const activity http{cause_id::http, "listen"};
        f.health.failed(slots, {errc::postgres, "rejected", "", "", error_kind::login_rejected});
        f.health.failed(http, {errc::io, "in use"});
    }
    REQUIRE(f.health.problems().size() == 2);
    CHECK(f.health.problems().back().check.name() == "http");
    login.clear();
    REQUIRE(f.health.problems().size() == 2);
    CHECK(f.health.problems().front().check.name() == "slots");
}
