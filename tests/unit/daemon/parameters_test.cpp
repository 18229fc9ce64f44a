// The pure parts of `cluster diff` and `cluster parameter`.
#include <spdlog/fmt/fmt.h>

#include <sstream>

#include "catch.hpp"
#include "features/parameters/comparison.hpp"
#include "features/parameters/fitness.hpp"
#include "features/parameters/hba_comparison.hpp"
#include "features/parameters/parameter_policy.hpp"
#include "server/inspect/parameter_values.hpp"

using namespace repld;

namespace {

using promotion_impact = api::difference::impact;
using hba_lines = std::vector<std::string>;

api::node_configuration configured_node(int number, const hba_lines& hba = {}) {
    api::node_configuration node;
    node.own_names = {"n" + std::to_string(number), "10.0.0." + std::to_string(number)};
    for (const std::string& line : hba) {
        std::istringstream words(line);
        api::hba_rule rule;
        std::string databases;
        std::string users;
        words >> rule.type >> databases >> users;
        if (rule.type != "local") words >> rule.address;
        words >> rule.method;
        for (std::string option; words >> option;) rule.options.push_back(option);
        rule.databases = split_list(databases);
        rule.users = split_list(users);
        node.hba.push_back(rule);
    }
    return node;
}

api::node_configuration node_with(int number, const std::map<std::string, std::string>& values) {
    api::node_configuration node = configured_node(number);
    for (const auto& [name, value] : values)
        node.parameters.push_back(
            {.name = name,
             .value = value,
             .default_value = name == "archive_mode" || name == "ssl" ? "off" : "",
             .type = "string"});
    return node;
}

std::vector<api::difference> differences_of(const api::node_configuration& primary,
                                            const api::node_configuration& standby) {
    return compare_configurations(primary, standby, {"repld", true});
}

// Nothing: there is no difference.
std::optional<promotion_impact> worst_of(const api::node_configuration& primary,
                                         const api::node_configuration& standby) {
    const auto found = differences_of(primary, standby);
    return found.empty() ? std::nullopt : std::optional(found.front().is);
}

std::optional<promotion_impact> worst_hba(const hba_lines& primary, const hba_lines& standby) {
    return worst_of(configured_node(1, primary), configured_node(2, standby));
}

}  // namespace

TEST_CASE("a missing rule is also accepted by the name of the rejection that applies instead") {
    const std::string reject = "host all all 0.0.0.0/0 reject";
    auto standby = configured_node(2, {reject});
    const auto judged = [&](const std::string& rule) {
        return fitness_of(differences_of(configured_node(1, {rule, reject}), standby), true);
    };
    CHECK(judged("host shop app 10.9.0.0/16 md5") == fitness::unfit);
    standby.accepted.insert(GENERATE("host shop app 10.9.0.0/16", "host all all 0.0.0.0/0"));
    CHECK(judged("host shop app 10.9.0.0/16 md5") == fitness::fit);
    // The rejection does not cover its IPv6 clients.
    CHECK(judged("host shop app all md5") == fitness::unfit);
}

TEST_CASE("a parameter value has one spelling") {
    CHECK(canonical_value("work_mem", "65536", "integer", "kB") == "64MB");
    CHECK(canonical_value("shared_buffers", "0.5 GB", "integer", "8kB") == "512MB");
    CHECK(canonical_value("wal_buffers", "-1", "integer", "8kB") == "-1");
    CHECK(canonical_value("checkpoint_timeout", "300000ms", "integer", "s") == "5min");
    CHECK(canonical_value("log_file_mode", "0600", "integer", "") == "384");
    CHECK(canonical_value("random_page_cost", "1.10", "real", "") == "1.1");
    CHECK(canonical_value("work_mem", "64 parsecs", "integer", "kB") == "64 parsecs");
    CHECK(canonical_value("fsync", "Y", "bool", "") == "on");
    CHECK(canonical_value("wal_level", "Logical", "enum", "") == "logical");
    CHECK(canonical_value("search_path", R"("$user",public, "a,""b")", "string", "") ==
          R"($user, public, "a,""b")");
    CHECK(canonical_value("search_path", R"(Shop,"Shop")", "string", "") == R"(shop, "Shop")");
    CHECK(canonical_value("session_preload_libraries", "Mine", "string", "") == "Mine");
}

TEST_CASE("pg_hba.conf files that admit the same clients do not differ") {
    CHECK_FALSE(worst_hba({"host a,b app 10.1.0.0/16 md5"},
                          {"host b app 10.1.0.0/16 md5", "host a app 10.1.0.0/16 md5"}));
    CHECK_FALSE(worst_hba({"host all all all md5"},
                          {"hostssl all all all md5", "hostnossl all all 0.0.0.0/0 md5",
                           "hostnossl all all ::/0 md5"}));
    CHECK_FALSE(worst_hba({"host all all all md5", "host a b 10.1.0.0/16 trust"},
                          {"host all all all md5"}));
    CHECK_FALSE(worst_hba({"host all all 10.0.0.2/32 md5"}, {"host all all 10.0.0.1/32 md5"}));
    CHECK_FALSE(worst_hba({"host all app 10.0.0.1/32 md5"}, {"host all app 10.0.0.2/32 md5"}));
    CHECK_FALSE(worst_hba({"host replication repld 10.0.0.9/32 md5"}, {}));
    CHECK(cidr_of("10.1.0.0", "255.255.240.0") == "10.1.0.0/20");
    CHECK(cidr_of("::1", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff") == "::1/128");
}

TEST_CASE("a pg_hba.conf that locks out a client of the primary blocks") {
    const std::string allow = "host all all 10.1.0.0/16 md5";
    const std::string deny = "host all app 0.0.0.0/0 reject";
    for (const hba_lines& standby : std::vector<hba_lines>{{},
                                                           {deny, allow},
                                                           {"host all all 10.1.0.0/24 md5"},
                                                           {"hostssl all all 10.1.0.0/16 md5"},
                                                           {"host all all 10.1.0.0/16 cert"}})
        CHECK(worst_hba({allow, deny}, standby) == promotion_impact::blocking);
    CHECK(worst_hba({"host replication barman all md5"}, {"host all all all md5"}) ==
          promotion_impact::blocking);
    CHECK(worst_hba({allow}, {"host all all 10.0.0.0/8 md5"}) == promotion_impact::harmless);
    CHECK(worst_hba({allow}, {"host all all 10.1.0.0/16 trust"}) == promotion_impact::warning);
}

TEST_CASE("clients that only the intersection of two rules describes are compared") {
    const std::string by_user = "host all app 10.1.0.0/16 md5";
    for (const char* network : {"10.0.0.0/8", "10.1.0.0/16", "10.1.2.0/24"}) {
        const std::string by_database = std::string("host shop all ") + network + " reject";
        CHECK(worst_hba({by_user, by_database}, {by_database, by_user}) ==
              promotion_impact::blocking);
        CHECK(worst_hba({by_database, by_user}, {by_user, by_database}) ==
              promotion_impact::warning);
    }
}

TEST_CASE("one missing rule is found among 10,000") {
    hba_lines standby;
    for (int i = 0; i < 10'000; ++i)
        standby.push_back(fmt::format("host db{0},test{0} app{0},ro{0},etl{0} 10.{1}.{2}.0/24 {3}",
                                      i, i / 250, i % 250, i % 3 == 0 ? "scram-sha-256" : "md5"));
    hba_lines primary = standby;
    primary.emplace_back("host shop web 172.16.0.0/16 md5");
    const auto found = differences_of(configured_node(1, primary), configured_node(2, standby));
    REQUIRE(found.size() == 1);
    CHECK(found.front().name == "host shop web 172.16.0.0/16");
}

TEST_CASE("the case of a time zone or a date style is no difference") {
    CHECK_FALSE(worst_of(node_with(1, {{"datestyle", "iso, mdy"}, {"timezone", "Etc/UTC"}}),
                         node_with(2, {{"datestyle", "ISO, MDY"}, {"timezone", "utc"}})));
}

TEST_CASE("differences show no secrets to a witness") {
    auto primary = configured_node(1, {"host all all all ldap ldapbindpasswd=one"});
    auto standby = configured_node(2, {"host all all all ldap ldapbindpasswd=two"});
    primary.parameters =
        node_with(1, {{"archive_command", "KEY=one push %p"}, {"fdw.key", "one"}}).parameters;
    const auto found = differences_of(primary, standby);
    CHECK(found.size() == 3);
    for (const api::difference& d : found)
        CHECK((d.name + d.primary_value + d.node_value + d.consequence + d.hint).find("one") ==
              std::string::npos);
}

TEST_CASE("archiving that would stop blocks, and a path with the node's name is no difference") {
    const auto archiving = [](int number, const std::string& mode, const std::string& command) {
        return node_with(number, {{"archive_mode", mode}, {"archive_command", command}});
    };
    const auto primary = archiving(1, "on", "cp %p /wal/n1/%f");
    CHECK_FALSE(worst_of(primary, archiving(2, "on", "cp %p /wal/n2/%f")));
    CHECK(worst_of(primary, archiving(2, "always", "cp %p /wal/n2/%f")) ==
          promotion_impact::harmless);
    CHECK(worst_of(primary, archiving(2, "on", "cp %p /old/%f")) == promotion_impact::warning);
    CHECK(worst_of(primary, archiving(2, "on", "/bin/true")) == promotion_impact::blocking);
    CHECK(worst_of(primary, configured_node(2)) == promotion_impact::blocking);
    CHECK(worst_of(archiving(1, "on", "true"), configured_node(2)) == promotion_impact::harmless);

    auto pending = archiving(2, "on", "cp %p /wal/n2/%f");
    pending.parameters.back().running = "off";
    pending.parameters.back().needs_restart = true;
    CHECK(worst_of(primary, pending) == promotion_impact::blocking);
}

TEST_CASE("the fitness verdict follows from the differences") {
    const auto judged = [](const auto& primary, const auto& standby, bool complete = true) {
        return fitness_of(differences_of(primary, standby), complete);
    };
    auto primary = node_with(1, {{"shared_preload_libraries", "pg_cron"}});
    auto standby = node_with(2, {{"shared_preload_libraries", "pg_cron"}});
    CHECK(judged(primary, standby) == fitness::fit);
    CHECK(judged(primary, standby, false) == fitness::unknown);
    primary.with_unlogged_tables = {"shop"};
    CHECK(judged(primary, standby) == fitness::drawback);
    standby.parameters.clear();
    CHECK(judged(primary, standby, false) == fitness::unfit);
    SECTION("it is accepted") {
        standby.accepted = {"shared_preload_libraries", "unlogged"};
        CHECK(judged(primary, standby) == fitness::fit);
    }
    SECTION("the library is being removed from all nodes") {
        primary.parameters.at(0).value.clear();
        primary.parameters.at(0).running = "pg_cron";
        primary.parameters.at(0).needs_restart = true;
        CHECK(judged(primary, standby) == fitness::drawback);
    }
    SECTION("a restart of the standby loads it") {
        standby.parameters = primary.parameters;
        standby.parameters.at(0).running = "";
        standby.parameters.at(0).needs_restart = true;
        CHECK(judged(primary, standby) == fitness::unfit);
        CHECK(judged(primary, after_restart(standby)) == fitness::drawback);
    }
}

TEST_CASE("only software that is in use and maps that are used make a difference count") {
    auto primary = configured_node(1, {"local all all peer map=ops"});
    auto standby = configured_node(2, {"local all all peer map=ops"});
    primary.software = {{"extension postgis", "3.3"}, {"collation libc", "2.36"}};
    standby.software = {{"collation libc", "2.41"}};
    CHECK(lacks_software(primary, standby));
    CHECK(worst_of(primary, standby) == promotion_impact::warning);
    primary.software_in_use.emplace();
    CHECK_FALSE(worst_of(primary, standby));
    for (const char* used : {"extension postgis", "collation libc"}) {
        primary.software_in_use = std::set<std::string>{used};
        CHECK(worst_of(primary, standby) == promotion_impact::blocking);
    }
    primary.software = {};
    primary.ident = {"old root postgres"};
    CHECK(worst_of(primary, standby) == promotion_impact::harmless);
    primary.ident = {"ops root postgres"};
    CHECK(worst_of(primary, standby) == promotion_impact::blocking);
}

TEST_CASE("parameters that run code need an opt-in, and managed ones are always refused") {
    const auto refused = [](const char* name, const char* type, const char* value,
                            const std::vector<std::string>& allowed) {
        return refuse_change({.name = name, .type = type}, value, allowed).has_value();
    };
    for (const char* name : {"archive_command", "archive_library", "session_preload_libraries",
                             "jit_provider", "dynamic_library_path", "log_directory",
                             "ssl_key_file", "plperl.on_init", "extension_destdir"}) {
        CHECK(refused(name, "string", "x", {"other"}));
        CHECK_FALSE(refused(name, "string", "x", {name}));
    }
    for (const char* name : {"primary_conninfo", "synchronous_standby_names",
                             "recovery_target_time", "port", "hba_file", "unix_socket_group"})
        CHECK(refused(name, "string", "x", {"*"}));
    CHECK(refused("hot_standby", "bool", "OFF", {"*"}));
    CHECK_FALSE(refused("search_path", "string", "app", {}));
    CHECK_FALSE(refused("pg_stat_statements.track", "enum", "all", {}));
}

TEST_CASE("a missing rule is named, not a rejection that both nodes have") {
    const auto found = differences_of(
        configured_node(1, {"host shop app 10.1.0.0/16 md5", "host all app all reject"}),
        configured_node(2, {"host all app all reject"}));
    REQUIRE(found.size() == 1);
    CHECK(found.front().name == "host shop app 10.1.0.0/16");
}
