// A recovery target that a restore left behind, wherever postgresql.conf lies.
#include "postgres/format/conf_files.hpp"

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/control/limits.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

void put(const fs::path& file, const std::string& text) {
    fs::create_directories(file.parent_path());
    std::ofstream(file, std::ios::binary) << text;
}

}  // namespace

TEST_CASE("a recovery target in a configuration file is emptied in postgresql.auto.conf") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "srv/data";
    const fs::path etc = root.path() / "etc/postgresql/15/main";
    fs::create_directories(data);
    const auto emptied = [&](const char* name) {
        REQUIRE(forget_recovery_target(data, root.path()));
        return read_auto_setting(data, name).value() == std::optional<std::string>("");
    };
    SECTION("in the data directory, and in what that file includes") {
        put(data / "postgresql.conf", "include_dir 'conf.d'\n");
        put(data / "conf.d/restore.conf", "recovery_target_time = '2026-01-01'\n");
        CHECK(emptied("recovery_target_time"));
    }
    SECTION("in Debian's folder, which names this data directory") {
        put(etc / "postgresql.conf", "data_directory = '" + data.string() +
                                         "'\nrecovery_target = 'immediate'\n"
                                         "recovery_target_action = 'promote'\n");
        CHECK(emptied("recovery_target"));
        CHECK_FALSE(read_auto_setting(data, "recovery_target_time").value());
    }
    SECTION("not in that of another cluster") {
        put(etc / "postgresql.conf", "data_directory = '/srv/other'\nrecovery_target_xid = '7'\n");
        CHECK_FALSE(emptied("recovery_target_xid"));
        CHECK_FALSE(fs::exists(data / "postgresql.auto.conf"));
    }
    SECTION("in the file that the last start was given") {
        const char* how =
            GENERATE(R"("-c" "config_file=)", R"("--config-file=)", R"("--config_file=)");
        const fs::path conf = root.path() / "elsewhere/postgresql.conf";
        put(conf, "recovery_target_lsn = '0/3000000'\n");
        put(data / "postmaster.opts", "/usr/lib/postgresql/15/bin/postgres \"-D\" \"" +
                                          data.string() + "\" " + how + conf.string() +
                                          "\" \"-p\" \"5432\"\n");
        CHECK(emptied("recovery_target_lsn"));
    }
    SECTION("in postgresql.auto.conf itself; what is empty there already stays as it is") {
        put(data / "postgresql.auto.conf", "recovery_target_name = 'x'\n");
        CHECK(emptied("recovery_target_name"));
        const auto before = fs::last_write_time(data / "postgresql.auto.conf");
        CHECK(emptied("recovery_target_name"));
        CHECK(fs::last_write_time(data / "postgresql.auto.conf") == before);
    }
    SECTION("a timeline that a standby would never leave") {
        put(data / "postgresql.conf", "recovery_target_timeline = 'current'\n");
        REQUIRE(forget_recovery_target(data, root.path()));
        CHECK(read_auto_setting(data, "recovery_target_timeline").value() == "latest");
        put(data / "postgresql.auto.conf", "recovery_target_timeline = '3'\n");
        REQUIRE(forget_recovery_target(data, root.path()));
        CHECK(read_auto_setting(data, "recovery_target_timeline").value() == "latest");
    }
    SECTION("and recovery.signal, which would outlive the next promotion") {
        put(data / "recovery.signal", "");
        REQUIRE(forget_recovery_target(data, root.path()));
        CHECK_FALSE(fs::exists(data / "recovery.signal"));
    }
    SECTION("nothing is written where there is none") {
        put(data / "postgresql.conf", "#recovery_target = 'immediate'\nrecovery_target_xid = ''\n");
        CHECK_FALSE(emptied("recovery_target"));
        CHECK_FALSE(fs::exists(data / "postgresql.auto.conf"));
    }
}

TEST_CASE("a server whose last start nobody knows is started with its configuration file") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "srv/data";
    const fs::path etc = root.path() / "etc/postgresql/15/main";
    fs::create_directories(data);
    CHECK(start_arguments(data, root.path()).empty());
    put(data / "postgresql.conf", "");
    CHECK(start_arguments(data, root.path()).empty());
    put(etc / "postgresql.conf", "data_directory = '" + data.string() + "'\n");
    CHECK(start_arguments(data, root.path()) ==
          "-c 'config_file=" + (etc / "postgresql.conf").string() + "'");
    put(data / "postmaster.opts", "/bin/postgres \"-D\" \"/srv/data\" \"-p\" \"5433\"\n");
    CHECK(start_arguments(data, root.path()) == R"("-D" "/srv/data" "-p" "5433")");
    put(data / "postmaster.opts", R"(/bin/postgres "-p" "50432" "-b" "-c" "listen_addresses=")");
    CHECK(start_arguments(data, root.path()).starts_with("-c 'config_file="));
    put(data / "postmaster.opts",
        R"(/bin/postgres "-p" "5433" "-c" "hba_file=/tmp/pg_hba.RvmG2b.conf" "-c" "ssl=on")");
    CHECK(start_arguments(data, root.path()) == R"("-p" "5433" "-c" "ssl=on")");
    // Each start by pg_ctl adds the directory.
    const std::string own = "\"-D\" \"" + data.string() + "\"";
    put(data / "postmaster.opts", "/bin/postgres " + own + " \"-p\" \"5433\" " + own + "\n");
    CHECK(start_arguments(data, root.path()) == R"("-p" "5433")");
    // Somebody has started it from the folder above, or from inside.
    for (const std::string& words :
         {std::string(R"("-D" "data" "-p" "5433")"), own + R"( "-p" "5433" "-D" ".")",
          std::string(R"("-D../srv/data/" "-p" "5433")")}) {
        put(data / "postmaster.opts", "/bin/postgres " + words + "\n");
        CHECK(start_arguments(data, root.path()) == R"("-p" "5433")");
    }
    fs::create_directory_symlink("data", data.parent_path() / "current");
    put(data / "postmaster.opts", "/bin/postgres \"-D\" \"current\"\n");
    CHECK(start_arguments(data, root.path()).empty());
    // The folder of another configuration: initdb's own must not take its place.
    put(data / "postmaster.opts", "/bin/postgres \"-D\" \"conf\"\n");
    CHECK(start_arguments(data, root.path()) == R"("-D" "conf")");
    // Debian's layout.
    fs::remove(data / "postgresql.conf");
    const std::string told = R"("-c" "config_file=/etc/postgresql/15/main/postgresql.conf")";
    put(data / "postmaster.opts", "/bin/postgres \"-D\" \"data\" " + told + "\n");
    CHECK(start_arguments(data, root.path()) == told);
}

TEST_CASE("a limit that no file sets has the default of the data directory's version") {
    const testing::temporary_directory dir;
    const int version = GENERATE(18, 19);
    put(dir.path() / "PG_VERSION", std::to_string(version) + "\n");
    put(dir.path() / GENERATE("postgresql.conf", "postgresql.auto.conf"), "");
    const auto low = has_low_limits(dir.path(), {{"max_locks_per_transaction", 128}});
    REQUIRE(low);
    CHECK(*low == (version == 18));
}

TEST_CASE("the size limit applies to postgresql.conf together with its includes") {
    const testing::temporary_directory root;
    const fs::path file = root.path() / "postgresql.conf";
    put(root.path() / "large.conf", std::string(3'000'000, '#'));
    put(file, "include 'large.conf'\n");
    CHECK(read_conf(file, {}).has_value());
    put(file, "include 'large.conf'\ninclude 'large.conf'\n");
    const auto twice = read_conf(file, {});
    REQUIRE_FALSE(twice.has_value());
    CHECK(twice.error().code == errc::corrupt);
}
