// The folder in which an upgrade is tried on a copy, and the questions about columns before.
#include "postgres/upgrade/trial_place.hpp"

#include <fstream>

#include "../process/run_task.hpp"
#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "platform/files.hpp"
#include "postgres/upgrade/single_user.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "process/runner.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

struct trial_files {
    testing::temporary_directory root{};
    fs::path data = root.path() / "data";
    trial_place place = trial_place_of(data, root.path() / "run");

    trial_files() {
        fs::create_directories(data);
        fs::create_directories(place.sockets);
        REQUIRE(make_trial_place(place, data).has_value());
    }
    static void put(const fs::path& file, const std::string& text) {
        fs::create_directories(file.parent_path());
        std::ofstream(file, std::ios::binary) << text;
    }
    static std::string text_of(const fs::path& file) {
        return platform::read_file(file, 64 * 1024).value_or("");
    }
};

}  // namespace

TEST_CASE("trial: the copy knows no way to the cluster") {
    trial_files f;
    const fs::path copy = f.place.old();
    f.put(copy / "standby.signal", "");
    f.put(copy / "repld.member", "mark");
    f.put(copy / "postgresql.conf", "archive_command = 'push %p'\ninclude_dir 'conf.d'\n");
    f.put(copy / "postgresql.auto.conf", "primary_conninfo = 'host=n1'\n");
    f.put(copy / "pg_hba.conf", "host all all all trust\n");
    const setting_changes carried{{"shared_preload_libraries", "pg_stat_statements, it's"}};
    REQUIRE(isolate_trial(copy, trial_settings(carried, f.place.sockets)).has_value());
    CHECK_FALSE(fs::exists(copy / "standby.signal"));
    CHECK_FALSE(fs::exists(copy / "repld.member"));
    CHECK(f.text_of(copy / "postgresql.conf").empty());
    CHECK(f.text_of(copy / "pg_hba.conf") == "local all all trust\n");
    CHECK(f.text_of(copy / upgrade_hba) == "local all all trust\n");
    const auto set = [&copy](const char* name) {
        return read_auto_setting(copy, name)->value_or("-");
    };
    CHECK(set("primary_conninfo") == "-");
    CHECK(set("shared_preload_libraries") == "pg_stat_statements, it's");
    CHECK(set("listen_addresses").empty());
    CHECK(set("archive_mode") == "off");
    CHECK(set("max_worker_processes") == "0");
    CHECK(set("unix_socket_directories") == f.place.sockets.string());
}

TEST_CASE("trial: its tablespaces lie in its own folder") {
    const trial_files f;
    const auto places = trial_tablespaces(f.place, {{"16385", "far", "/srv/far", 10}});
    REQUIRE(places.size() == 1);
    CHECK(places.front().source == "/srv/far");
    CHECK(places.front().growing().string().starts_with(f.place.root.string() + "/"));
}

TEST_CASE("trial: nothing of it is left, and nothing else is touched") {
    trial_files f;
    f.put(f.data / "PG_VERSION", "15");
    f.put(f.place.sockets / ".s.PGSQL.5432.lock", "1");
    f.put(f.place.sockets / ".s.PGSQL.50433.lock", "1");
    fs::create_directory_symlink(f.data, f.place.old() / "link");
    CHECK(*end_trial_programs(f.place) == 0);

    process::command sleeper({"/bin/sh", "-c", "sleep 60 >/dev/null 2>&1 & exit 0"});
    sleeper.working_dir = f.place.old();
    const auto begun =
        testing::run_task(process::run_command(std::move(sleeper), std::chrono::seconds(10)));
    REQUIRE(begun->succeeded());
    CHECK(*end_trial_programs(f.place) == 1);

    REQUIRE(clear_trial(f.place).has_value());
    CHECK_FALSE(fs::exists(f.place.root));
    CHECK_FALSE(fs::exists(f.place.sockets / ".s.PGSQL.50433.lock"));
    CHECK(fs::exists(f.place.sockets / ".s.PGSQL.5432.lock"));
    CHECK(fs::exists(f.data / "PG_VERSION"));
    CHECK(clear_trial(f.place).has_value());
    CHECK(*end_trial_programs(f.place) == 0);
}

TEST_CASE("columns: options that the new version refuses are found in its words") {
    const std::vector<std::string> options{"pg_attver", "other"};
    const std::string asked = statements_for_options(options);
    CHECK(asked.find("SET (\"pg_attver\" = 1)\nROLLBACK\n") != std::string::npos);
    CHECK(statements_for_options({"a\"b"}).find("(\"a\"\"b\" = 1)") != std::string::npos);
    // A line break would begin another statement.
    CHECK(statements_for_options({"a\nDROP"}).empty());
    const auto refused = refused_options(
        "backend> 2026-12-21 15:27:43.499 UTC [21491] ERROR:  unrecognized parameter "
        "\"pg_attver\"\nSTATEMENT:  ALTER TABLE public.repld_options ALTER COLUMN a SET (...)\n",
        options);
    CHECK(refused == std::vector<std::string>{"pg_attver"});
    CHECK(refused_options("backend> backend> ", options).empty());
}
