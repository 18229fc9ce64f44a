// Where the server of another major version lives on a host.
#include "operations/upgrade/new_home.hpp"

#include <fstream>

#include "../process/run_task.hpp"
#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "config/loader.hpp"

using namespace repld;

namespace {

config::postgres_section debian() {
    config::postgres_section p;
    p.data_directory = "/var/lib/postgresql/15/main";
    p.service.start = "sudo systemctl start postgresql@15-main";
    p.service.stop = "sudo systemctl stop postgresql@15-main";
    return p;
}

// repld.yaml names the folder and the command of version 15.
struct host_of_15 {
    testing::temporary_directory root{};
    std::filesystem::path old = root.path() / "old";
    std::filesystem::path fresh = root.path() / "fresh";
    std::filesystem::path state = root.path() / "state";
    std::filesystem::path file = root.path() / "repld.yaml";

    host_of_15() {
        std::filesystem::create_directory(state);
        std::ofstream(file) << "node: {id: 1, name: n1}\npeer: {listen: 'n1:7432'}\n"
                            << "paths: {state: " << state.string() << "}\npostgres:\n"
                            << "  data_directory: " << old.string()
                            << "\n  conninfo: host=n1\n  service: {start: start 15}\n";
    }
    static void put_data(const std::filesystem::path& folder) {
        std::filesystem::create_directory(folder);
        std::ofstream(folder / "PG_VERSION") << "15\n";
    }
    [[nodiscard]] config::host_config loaded() const {
        auto read = config::load(file);
        REQUIRE(read.has_value());
        return std::move(*read);
    }
    [[nodiscard]] config::upgraded_values to_17(const std::filesystem::path& folder) const {
        return {
            17,
            {{"data_directory", old.string(), folder.string()}, {"start", "start 15", "start 17"}}};
    }
    [[nodiscard]] new_home home() const { return {15, {old, ""}, {fresh, ""}, to_17(fresh)}; }
};

}  // namespace

TEST_CASE("new home: a server that repld starts by pg_ctl stays where it is") {
    config::postgres_section p;
    p.data_directory = "/var/lib/postgresql/15/main";
    const auto home = derive_home(p, "", 15, 17);
    REQUIRE(home.has_value());
    CHECK_FALSE(home->is_another());
    CHECK(home->now.data == p.data_directory);
}

TEST_CASE("new home: Debian has a folder for the configuration, and a unit for each version") {
    const auto home = derive_home(debian(), "/etc/postgresql/15/main", 15, 17);
    REQUIRE(home.has_value());
    CHECK(home->is_another());
    CHECK(home->now.data == "/var/lib/postgresql/17/main");
    CHECK(home->now.configuration == "/etc/postgresql/17/main");
    config::postgres_section later = debian();
    config::put_upgraded(later, home->values);
    CHECK(later.data_directory == "/var/lib/postgresql/17/main");
    CHECK(later.service.start == "sudo systemctl start postgresql@17-main");
    CHECK(later.service.stop == "sudo systemctl stop postgresql@17-main");

    SECTION("an attempt that was interrupted goes on") {
        const auto again = derive_home(later, "/etc/postgresql/17/main", 15, 17);
        REQUIRE(again.has_value());
        CHECK_FALSE(again->is_another());
    }
}

TEST_CASE("new home: PGDG's packages on RHEL") {
    config::postgres_section p;
    p.data_directory = "/var/lib/pgsql/15/data";
    p.service.start = "sudo systemctl start postgresql-15.service";
    const auto home = derive_home(p, "", 15, 17);
    REQUIRE(home.has_value());
    CHECK(home->now.data == "/var/lib/pgsql/17/data");
    CHECK(home->now.configuration.empty());
    CHECK(home->values.list.back().now == "sudo systemctl start postgresql-17.service");
}

TEST_CASE("new home: what is not certain has to be given, by the key that is named") {
    config::postgres_section p = debian();
    p.service.start = "/usr/local/bin/start-database";
    const auto unknown = derive_home(p, "/etc/postgresql/15/main", 15, 17);
    REQUIRE_FALSE(unknown.has_value());
    CHECK(unknown.error().code == errc::configuration);
    CHECK(unknown.error().hint.find("postgres.upgrade.start") != std::string::npos);

    p.upgrade.to = 17;
    p.upgrade.service.start = "/usr/local/bin/start-database --new";
    p.upgrade.data_directory = "/srv/pg17";
    const auto given = derive_home(p, "/etc/postgresql/15/main", 15, 17);
    REQUIRE(given.has_value());
    CHECK(given->now.data == "/srv/pg17");
    config::put_upgraded(p, given->values);
    CHECK(p.service.start == "/usr/local/bin/start-database --new");
    // It is for that version alone.
    CHECK_FALSE(derive_home(p, "/etc/postgresql/17/main", 17, 18).has_value());
}

TEST_CASE("new home: two configurations never name one folder of data") {
    config::postgres_section p = debian();
    p.data_directory = "/srv/data";
    const auto same = derive_home(p, "/etc/postgresql/15/main", 15, 17);
    REQUIRE_FALSE(same.has_value());
    CHECK(same.error().hint.find("postgres.upgrade.data_directory") != std::string::npos);
    p.upgrade.to = 17;
    p.upgrade.data_directory = "/srv/data17";
    const auto given = derive_home(p, "/etc/postgresql/15/main", 15, 17);
    REQUIRE(given.has_value());
    CHECK(given->now.data == "/srv/data17");
    // The next attempt after one that has come so far.
    p.data_directory = "/srv/data17";
    CHECK(derive_home(p, "/etc/postgresql/15/main", 15, 17).has_value());
}

TEST_CASE("new home: a configuration that both versions would share is refused") {
    CHECK_FALSE(derive_home(debian(), "/srv/configuration", 15, 17).has_value());
}

TEST_CASE("new home: while the old data are set aside, a record of an earlier upgrade is void") {
    const host_of_15 host;
    // It went elsewhere, and somebody has restored version 15.
    REQUIRE(config::note_upgraded(host.state, host.to_17(host.root.path() / "gone")).has_value());
    host_of_15::put_data(host.old);
    REQUIRE(keep_home(host.loaded(), host.home()).has_value());
    std::filesystem::remove_all(host.old);
    CHECK(host.loaded().postgres->data_directory == host.old);
    CHECK(host.loaded().postgres->service.start == "start 15");
}

TEST_CASE(
    "new home: an upgrade that is taken back after it noted its own home leaves the old one") {
    const host_of_15 host;
    REQUIRE(config::note_upgraded(host.state, host.home().values).has_value());
    // The daemon that takes it back was started when neither data were in place.
    const config::host_config started = host.loaded();
    REQUIRE(started.postgres->data_directory == host.fresh);
    REQUIRE(keep_home(started, host.home()).has_value());
    CHECK(host.loaded().postgres->data_directory == host.old);
    CHECK(host.loaded().postgres->service.start == "start 15");
}

TEST_CASE("new home: the old data come back although their record cannot be written") {
    const host_of_15 host;
    REQUIRE(config::note_upgraded(host.state, host.home().values).has_value());
    const config::host_config started = host.loaded();
    // In the way of the file that would replace it.
    std::filesystem::create_directory(host.state / "repld.yaml.upgraded.new");
    REQUIRE_FALSE(keep_home(started, host.home()).has_value());
    const std::function<result<void>()> move = [&host] {
        host_of_15::put_data(host.old);
        return result<void>();
    };
    REQUIRE(bring_home(started, host.home(), move).has_value());
    CHECK(host.loaded().postgres->data_directory == host.old);
    CHECK(host.loaded().postgres->service.start == "start 15");
}

TEST_CASE("new home: programs that cannot tell do not say that all settings are known") {
    const host_of_15 host;
    const std::filesystem::path program = host.root.path() / "postgres";
    std::ofstream(program) << "#!/bin/sh\n"
                           << "test \"$1\" = --version || exit 1\n"
                           << "echo 'postgres (PostgreSQL) 17.2'\n";
    std::filesystem::permissions(program, std::filesystem::perms::owner_all);
    const duration limit = std::chrono::seconds(30);
    const auto failed = testing::run_task(unknown_in_old({host.root.path()}, host.home(), limit));
    REQUIRE_FALSE(failed.has_value());
    CHECK(failed.error().code == errc::io);
    const auto missing = testing::run_task(unknown_in_old({host.state}, host.home(), limit));
    REQUIRE_FALSE(missing.has_value());
    CHECK(missing.error().code == errc::configuration);
}

TEST_CASE("new home: old data that lie in the later version's folder are looked for there") {
    const host_of_15 host;
    REQUIRE(config::note_upgraded(host.state, host.home().values).has_value());
    host_of_15::put_data(host.fresh);  // by a restore
    const new_home same{15, {host.fresh, ""}, {host.fresh, ""}, {17, {}}};
    REQUIRE(keep_home(host.loaded(), same).has_value());
    std::filesystem::remove_all(host.fresh);
    CHECK(host.loaded().postgres->data_directory == host.fresh);
    CHECK(host.loaded().postgres->service.start == "start 17");
}

TEST_CASE("new home: a command that the owner has changed since the daemon's start counts") {
    const host_of_15 host;
    host_of_15::put_data(host.old);
    config::host_config c = host.loaded();
    c.text.replace(c.text.find("start 15"), 8, "start it");
    std::ofstream(host.file) << c.text;
    REQUIRE(keep_home(c, host.home()).has_value());
    CHECK(host.loaded().postgres->service.start == "start it");
}
