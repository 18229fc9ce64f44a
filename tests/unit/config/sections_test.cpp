// The sections of repld.yaml that not every node has.
#include "catch.hpp"
#include "small_file.hpp"

using namespace repld;
using namespace repld::config;
using namespace repld::test;

TEST_CASE("poolers are a list, each with a console") {
    const auto o =
        parse(small_file +
              "poolers:\n"
              "  - console: host=/run/pgbouncer port=6432 user=pgbouncer\n"
              "  - {console: host=10.0.0.7, databases: [app, shop], pause_limit: 200ms,\n"
              "     when_busy: abort, route_command: 'to %h %p %n 100%%'}\n");
    REQUIRE(o.problems.empty());
    REQUIRE(o.value.poolers.size() == 2);
    const pooler_section& first = o.value.poolers[0];
    CHECK(first.console == "host=/run/pgbouncer port=6432 user=pgbouncer");
    CHECK(first.databases.empty());
    CHECK(first.pause_limit == std::chrono::seconds(5));
    CHECK_FALSE(first.aborts_when_busy);
    const pooler_section& second = o.value.poolers[1];
    CHECK(second.databases == std::vector<std::string>{"app", "shop"});
    CHECK(second.pause_limit == std::chrono::milliseconds(200));
    CHECK(second.aborts_when_busy);
    CHECK(second.route_command == "to %h %p %n 100%%");
}

TEST_CASE("what is wrong with a pooler is told by its number") {
    const auto told = [](const std::string& text) {
        const auto problems = problems_of(small_file + text);
        INFO(text);
        REQUIRE(problems.size() == 1);
        return problems.front();
    };
    CHECK(told("poolers: {console: x}\n") ==
          "9: poolers: expected a list, each entry with a console");
    CHECK(told("poolers:\n  - console: a\n  - databases: [b]\n") ==
          "11: poolers[2].console: missing, expected a connection string for PgBouncer's admin "
          "console");
    CHECK(told("poolers: [{console: a, databases: b}]\n") ==
          "9: poolers[1].databases: expected a list of names such as [app, shop]");
    CHECK(told("poolers: [{console: a, pause_limit: 2min}]\n") ==
          "9: poolers[1].pause_limit: found \"2min\", expected a duration from 100ms to 1min");
    CHECK(told("poolers: [{console: a, when_busy: wait}]\n") ==
          "9: poolers[1].when_busy: found \"wait\", expected \"continue\" or \"abort\"");
    CHECK(told("poolers: [{console: a, route_command: '%d'}]\n") ==
          "9: poolers[1].route_command: found \"%d\", expected only the placeholders %h, %p, %n "
          "and %%");
}

TEST_CASE("the postgres section belongs to data nodes, and only to them") {
    CHECK(problem_after("name: n1", "name: n1\n  role: witness")
              .starts_with("5: postgres: not allowed if node.role is"));
    const std::string witness = "node: {id: 1, name: w, role: witness}\npeer: {listen: 'w:1'}\n";
    CHECK(problems_of(witness).empty());
    CHECK_FALSE(parse(witness).value.postgres);
    const auto problems = problems_of(with(witness, "witness", "data"));
    REQUIRE(problems.size() == 1);
    CHECK(problems.front().starts_with("1: postgres: missing"));
    CHECK(problem_after("  data_directory: /srv/pg\n", "")
              .starts_with("4: postgres.data_directory: missing"));
}

TEST_CASE("http has a port of its own and is off without its section") {
    CHECK(problem_after("peer:", "http:\npeer:").starts_with("7: http.listen: missing"));
    CHECK(problem_after("peer:", "http: {listen: '0.0.0.0:7432'}\npeer:")
              .starts_with("7: http.listen"));
    CHECK(
        problems_of(with(small_file, "peer:", "http: {listen: '127.0.0.1:7432'}\npeer:")).empty());
}

TEST_CASE("the guard is on unless it is switched off, and has no place on a witness") {
    CHECK(parse(small_file).value.guard.enabled);
    const auto off = parse(small_file + "guard:\n  enabled: off\n");
    REQUIRE(off.problems.empty());
    CHECK_FALSE(off.value.guard.enabled);
    const auto full = parse(small_file +
                            "guard:\n  program: /opt/repld/repld-guard\n"
                            "  watchdog: /dev/watchdog\n");
    REQUIRE(full.problems.empty());
    CHECK(full.value.guard.program == "/opt/repld/repld-guard");
    CHECK(full.value.guard.watchdog == "/dev/watchdog");
    CHECK(problem_after("peer:", "guard:\n  enabled: 2\npeer:") ==
          "8: guard.enabled: found \"2\", expected \"on\" or \"off\"");
    CHECK(problem_after("peer:", "guard:\n  enabled: off\n  watchdog: /dev/watchdog\npeer:")
              .starts_with("9: guard.watchdog: not allowed"));
    const auto witness = problems_of(
        "node:\n  id: 9\n  name: w\n  role: witness\npeer:\n  listen: 10.0.0.9:7432\n"
        "guard:\n  enabled: on\n");
    REQUIRE(witness.size() == 1);
    CHECK(witness.front().find("guard: not allowed if node.role is") != std::string::npos);
}

TEST_CASE("what a standby is to do is judged as far as it can be") {
    const auto within = [](const std::string& lines) {
        return problem_after("  conninfo: host=10.0.0.11 dbname=repld\n",
                             "  conninfo: host=10.0.0.11 dbname=repld\n" + lines);
    };
    CHECK(within("  clone_command: restore\n") ==
          "7: postgres.clone_command: found \"restore\", expected a command containing %d, the "
          "target directory");
    CHECK(
        within("  fence_command: power-off n2\n") ==
        "7: postgres.fence_command: found \"power-off n2\", expected a command with %n or %i, the "
        "name or id of the node to fence");
    CHECK(within("  fence_command: power-off %n %h\n").find("%n, %i and %%") != std::string::npos);
    CHECK(within("  standby: {recovery_min_apply_delay: 5}\n") ==
          "7: postgres.standby.recovery_min_apply_delay: found \"5\", expected a duration such as "
          "\"1h\", at most 24d");
    CHECK(within("  standby: {primary_conninfo: host=x}\n").find("unknown key") !=
          std::string::npos);
}

TEST_CASE("a backup tool is judged with its commands") {
    const auto within = [](const std::string& lines) {
        return problem_after("  conninfo: host=10.0.0.11 dbname=repld\n",
                             "  conninfo: host=10.0.0.11 dbname=repld\n  backup: " + lines + "\n");
    };
    const std::string before = "  conninfo: host=10.0.0.11 dbname=repld\n";
    std::string file = small_file;
    file.replace(file.find(before), before.size(),
                 before + "  backup: {tool: pgBackRest, name: shop, options: --config=/x}\n");
    const auto o = parse(file);
    REQUIRE(o.problems.empty());
    CHECK(o.value.postgres->backup.tool == backup_tool::pgbackrest);
    CHECK(o.value.postgres->backup.name == "shop");
    CHECK(within("{tool: tar}") ==
          "7: postgres.backup.tool: found \"tar\", expected \"pgbackrest\", \"barman\" or "
          "\"command\"");
    CHECK(within("{name: main}").find("postgres.backup.tool: missing") != std::string::npos);
    CHECK(within("{tool: barman, wal: cp %f %p}").find("only if backup.tool is \"command\"") !=
          std::string::npos);
    CHECK(within("{tool: command, list: ls, wal: cp %f %p, restore: cp -a %b /data}")
              .find("%d (target directory)") != std::string::npos);
    CHECK(
        within("{tool: command, restore: cp %b %d, wal: cp %f %p}").find("backup.list: missing") !=
        std::string::npos);
}

TEST_CASE("hooks that could not run are told") {
    const auto within = [](const std::string& lines) {
        return problem_after("peer:", "hooks:\n  " + lines + "\npeer:");
    };
    CHECK(within("promotion: up %x").find("placeholders %n, %e") != std::string::npos);
    CHECK(within("event: tell \"%d").find("a \" is not closed") != std::string::npos);
    CHECK(within("event: sh -c 'echo %d'").find("set hooks.shell") != std::string::npos);
    CHECK(within("events: promoted").find("requires hooks.event") != std::string::npos);
    CHECK(within("limit: 2h").find("at most 1h") != std::string::npos);
    CHECK(within("scope: all").find("\"node\" or \"cluster\"") != std::string::npos);
}

TEST_CASE("certificates come with an authority and a private key, or not at all") {
    const auto problems = problems_of(with(small_file, "peer:", "peer:\n  cert_file: /h.crt"));
    REQUIRE(problems.size() == 2);
    CHECK(problems[0].starts_with("7: peer.ca_file: missing, expected all of"));
    CHECK(problems[1].starts_with("7: peer.private_key_file: missing"));
    CHECK(problems_of(with(small_file, "peer:",
                           "peer:\n  cert_file: /h.crt\n  ca_file: /ca.crt\n"
                           "  private_key_file: /h.key"))
              .empty());
}
