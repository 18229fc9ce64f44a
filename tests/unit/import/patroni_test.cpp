#include <filesystem>
#include <string>

#include "catch.hpp"
#include "config/scratch.hpp"
#include "import/patroni_conf.hpp"
#include "import/patroni_host.hpp"

using namespace repld;
namespace fs = std::filesystem;

TEST_CASE("Patroni's values are found by their path, also behind a merge key") {
    import::patroni_conf conf;
    REQUIRE(conf.add("base: &b {listen: a, x: y}\npostgresql:\n  <<: *b\n  listen: b\n", "f")
                .has_value());
    CHECK(conf.text("postgresql.listen") == "b");
    CHECK(conf.text("postgresql.x") == "y");
    CHECK(conf.entries().at("postgresql.listen").line == 4);
    CHECK_FALSE(conf.add("a: &a {b: *a}", "f").has_value());
    CHECK(import::patroni_slot_name("DB-1.east+") == "db_1_eastu0043");
}

TEST_CASE("only a unit that would start Patroni for this data directory is an obstacle") {
    const test::scratch host;
    const fs::path& root = host.path();
    const fs::path units = root / "etc/systemd/system";
    host.write("own/PG_VERSION", "15");
    host.write("other/PG_VERSION", "15");
    host.write("etc/systemd/system/patroni@.service",
               "[Service]\nExecStart=/usr/bin/patroni /etc/patroni/%i.yml\n");
    host.write("etc/patroni/15-own.yml", "postgresql: {data_dir: " + (root / "own").string() + "}");
    CHECK(import::check_patroni_gone(root / "own", root).has_value());
    fs::create_directory(units / "multi-user.target.wants");
    for (const char* unit : {"patroni@15-own.service", "patroni@unconfigured.service"})
        fs::create_symlink(units / "patroni@.service", units / "multi-user.target.wants" / unit);
    CHECK_FALSE(import::check_patroni_gone(root / "own", root).has_value());
    CHECK(import::check_patroni_gone(root / "other", root).has_value());
    fs::create_symlink("/dev/null", units / "patroni@15-own.service");
    CHECK(import::check_patroni_gone(root / "own", root).has_value());
}

TEST_CASE("the files of a directory share Patroni's size limits") {
    std::string values = "x: [";
    for (int i = 0; i < 15'000; ++i) values += "1,";
    for (const std::string& text : {"x: 1\n" + std::string(600'000, '#'), values + "1]\n"}) {
        const test::scratch dir;
        dir.write("a.yml", text);
        CHECK(import::patroni_conf::load(dir.path()).has_value());
        dir.write("b.yml", text);
        const auto conf = import::patroni_conf::load(dir.path());
        REQUIRE_FALSE(conf.has_value());
        CHECK(conf.error().code == errc::configuration);
    }
}
