// An owner's settings for everybody do not reach the sessions of repld.
#include "postgres/client/session_settings.hpp"

#include "server_fixture.hpp"

#include "platform/boottime.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

const std::vector<std::string> for_everybody{"default_transaction_isolation = serializable",
                                             "default_transaction_read_only = on",
                                             "default_transaction_deferrable = on",
                                             "statement_timeout = 20ms",
                                             "lock_timeout = 10ms",
                                             "idle_in_transaction_session_timeout = 10ms",
                                             "search_path = nowhere",
                                             "datestyle = 'German, DMY'",
                                             "bytea_output = escape",
                                             "extra_float_digits = -5",
                                             "synchronous_commit = remote_apply",
                                             "session_preload_libraries = 'no_such_library'"};

// Keeps everybody out of a standby, and of a server where transactions are read-only.
void write_down_logins(test_server& s) {
    for (const char* step :
         {"CREATE TABLE logins (who name)",
          "CREATE FUNCTION note_login() RETURNS event_trigger LANGUAGE plpgsql AS "
          "'BEGIN INSERT INTO public.logins VALUES (session_user); END'",
          "CREATE EVENT TRIGGER note_login ON login EXECUTE FUNCTION note_login()",
          "ALTER EVENT TRIGGER note_login ENABLE ALWAYS"})
        s.sql(step);
}

}  // namespace

TEST_CASE("settings are those that the version has") {
    using postgres::session_settings;
    CHECK(session_settings(130000).find("idle_session_timeout") == std::string::npos);
    CHECK(session_settings(140000).find("idle_session_timeout") != std::string::npos);
    CHECK(session_settings(160000).find("transaction_timeout") == std::string::npos);
    CHECK(session_settings(170000).find("transaction_timeout") != std::string::npos);
    CHECK(session_settings(150004).starts_with("SET statement_timeout = 0; SET "));

    auto c = postgres::conninfo::parse("options='-c geqo=off'");
    REQUIRE(c);
    postgres::log_in_plainly(*c, 16);
    CHECK(c->get("options") == "-c geqo=off -c session_preload_libraries=");
    postgres::log_in_plainly(*c, 17);
    CHECK(c->get("options")->ends_with("-c event_triggers=off"));
    postgres::settle_program(*c);
    CHECK(c->get("options")->ends_with("-c jit=off"));
}

TEST_CASE("settings for the whole server keep repld from nothing") {
    test_group group;
    auto a = group.primary("a");
    auto b = group.standby("b", *a);
    REQUIRE(a->wait_for("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1"));
    a->sql("ALTER ROLE postgres SET default_transaction_isolation = 'repeatable read'");
    a->sql("CREATE ROLE owner_of_tables");
    const int version = std::stoi(a->sql("SHOW server_version_num"));
    if (version >= 170000) write_down_logins(*a);
    a->sql("ALTER ROLE postgres SET role = owner_of_tables");
    for (auto* s : {a.get(), b.get()}) {
        s->set(for_everybody);
        if (version < 190000) s->set({"standard_conforming_strings = off"});
        must(group.loop().run(s->server().stop(postgres::stop_mode::fast, 10s)));
    }
    // pg_ctl would wait for a server that lets nobody in: the library is not there.
    must(group.loop().run(a->server().start_as_primary(20s)));
    must(group.loop().run(
        b->server().start_as_standby(20s, postgres::upstream_target{a->conninfo_as("b"), ""})));
    const auto primary = a->observe();
    CHECK(primary.core.state == server_state::primary);
    CHECK_FALSE(primary.by_files);
    CHECK(primary.core.position);
    const auto standby = b->observe();
    CHECK(standby.core.state == server_state::standby);
    CHECK_FALSE(standby.by_files);
    CHECK(standby.core.position);
    must(group.loop().run(a->server().ensure_slots({"repld_2"}, {})));
    must(group.loop().run(b->server().freeze(5s)));
    const auto promoted =
        must(group.loop().run(b->server().promote(2, platform::boot_now() + 20s)));
    CHECK(promoted.timeline == 2);
}
