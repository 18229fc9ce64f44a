// Changing the settings of a running server when ALTER SYSTEM or the reload is refused.
#include <csignal>
#include <fstream>
#include <sstream>

#include "platform/boottime.hpp"
#include "postgres/format/settings_file.hpp"
#include "server_fixture.hpp"

using namespace repld;
using namespace repld::testing;

TEST_CASE("a server without ALTER SYSTEM is frozen, follows and gets its commit rule") {
    test_group group;
    auto a = group.primary("a");
    if (std::stoi(a->sql("SHOW server_version_num")) < 170000) {
        WARN("this version always allows ALTER SYSTEM: skipped");
        return;
    }
    a->set({"allow_alter_system = off"});
    a->sql("SELECT pg_reload_conf()");
    REQUIRE(a->wait_for("SHOW allow_alter_system", "off"));
    auto b = group.standby("b", *a);
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
    REQUIRE(b->sql("SHOW allow_alter_system") == "off");

    must(group.loop().run(b->server().freeze(5s)));
    CHECK(a->sql("SELECT count(*) FROM pg_stat_replication") == "0");
    must(group.loop().run(b->server().follow(a->conninfo_as("b"), "")));
    CHECK(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));

    commit_rule rule;
    rule.standbys = {2};
    rule.needed = 1;
    must(
        group.loop().run(a->server().set_commit_rule(rule, {{2, "b"}}, platform::boot_now() + 5s)));
    CHECK(a->sql("SELECT sync_state FROM pg_stat_replication") == "quorum");
    const auto stored = postgres::read_auto_setting(a->data(), "synchronous_standby_names");
    REQUIRE(stored.has_value());
    CHECK(stored->value_or("").find("b") != std::string::npos);
}

TEST_CASE("a mistyped parameter keeps its value although the blocked reload arrives late") {
    test_group group;
    auto a = group.primary("a");
    a->set({"work_mem = 7MB"});
    auto b = group.standby("b", *a);
    REQUIRE(b->observe().core.state == server_state::standby);
    const fs::path file = b->data() / "postgresql.conf";
    std::ostringstream before;
    before << std::ifstream(file).rdbuf();
    std::string text = before.str();
    std::ofstream(file) << text.replace(text.rfind("work_mem = 7MB"), 4, "wrok");
    const pid_t session =
        std::stoi(b->sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' "
                         "AND application_name LIKE 'repld%'"));
    b->on_note = [session](const std::string& note) {
        if (note.starts_with("commenting out")) ::kill(session, SIGHUP);
    };

    must(group.loop().run(b->server().freeze(10s)));
    REQUIRE(b->notes.find("wrok_mem") != std::string::npos);
    REQUIRE(b->wait_for("SHOW primary_conninfo", ""));
    CHECK(b->wait_for("SHOW work_mem", "7MB"));
}
