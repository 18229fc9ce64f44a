// Settings of a running server that allows nobody to use ALTER SYSTEM (PostgreSQL 17 and later).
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
