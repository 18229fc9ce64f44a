// The files of a major upgrade, without a server.
#include <fstream>

#include "../process/run_task.hpp"
#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/programs.hpp"
#include "postgres/upgrade/old_data.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "postgres/upgrade/upgrade_home.hpp"
#include "postgres/upgrade/upgrade_run.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

// As pg_upgrade leaves them when it is killed while it links: `old` set aside, its control file
// renamed.
struct upgrade_files {
    testing::temporary_directory root{};
    fs::path data = root.path() / "data";
    fs::path place = upgrade_place(data);
    fs::path old = free_old_place(data, 15);
    datadir_swap swap{data, old, place};

    upgrade_files() {
        put(data / "global" / "pg_control", "old control");
        put(data / "PG_VERSION", "15");
        put(data / "postmaster.opts", "as it was started");
        put(place / "PG_VERSION", "17");
        put(place / "pg_wal" / "x", "");
        REQUIRE(set_old_data_aside(swap).has_value());
        put(old / "postmaster.opts", "by pg_upgrade");
        fs::rename(old / "global" / "pg_control", old / "global" / "pg_control.old");
    }
    static void put(const fs::path& file, const std::string& text) {
        fs::create_directories(file.parent_path());
        std::ofstream(file, std::ios::binary) << text;
    }
    static std::string text_of(const fs::path& file) {
        std::ifstream in(file, std::ios::binary);
        return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
    }
};

// Programs of a version that does not know old_snapshot_threshold.
fs::path later_programs(const fs::path& folder) {
    upgrade_files::put(
        folder / "postgres",
        "#!/bin/sh\n"
        "grep -n '^old_snapshot' \"$4/postgresql.conf\" | while IFS=: read -r line _; do\n"
        "  echo \"LOG:  unrecognized configuration parameter "
        "\\\"old_snapshot_threshold\\\" in file \\\"$4/postgresql.conf\\\" line $line\"\n"
        "done\n");
    fs::permissions(folder / "postgres", fs::perms::owner_all);
    return folder;
}

result<std::vector<std::string>> leave_out(const fs::path& programs, const server_home& home) {
    const disk_runner disk = [](std::function<result<void>()> work,
                                duration) -> task<result<void>> { co_return work(); };
    return testing::run_task(leave_unknown_out(programs, home, disk, std::chrono::seconds(20)));
}

}  // namespace

TEST_CASE("upgrade: settings in a file of the owner are named, and the file stays as it is") {
    const testing::temporary_directory root;
    const fs::path programs = later_programs(root.path() / "bin");
    const std::string text = "port = 5433\nold_snapshot_threshold = 1h\n";
    const server_home prepared{root.path() / "data", root.path() / "etc"};
    upgrade_files::put(prepared.configuration / "postgresql.conf", text);
    upgrade_files::put(prepared.data / "postgresql.conf", text);

    const auto refused = leave_out(programs, prepared);
    REQUIRE_FALSE(refused.has_value());
    CHECK(refused.error().code == errc::refused);
    CHECK(refused.error().detail.find("etc/postgresql.conf\" line 2") != std::string::npos);
    CHECK_FALSE(refused.error().hint.empty());
    CHECK(upgrade_files::text_of(prepared.configuration / "postgresql.conf") == text);

    // The data directory is a copy that repld has made.
    const auto left_out = leave_out(programs, {prepared.data, ""});
    REQUIRE(left_out.has_value());
    CHECK(*left_out == std::vector<std::string>{"old_snapshot_threshold"});
    CHECK(upgrade_files::text_of(prepared.data / "postgresql.conf").find("\nold_") ==
          std::string::npos);
}

TEST_CASE("upgrade files: the old data come back as they were, however often it is asked for") {
    const upgrade_files f;
    CHECK_FALSE(fs::exists(f.data));
    for (int twice = 0; twice < 2; ++twice) {
        REQUIRE(return_old_data(f.swap).has_value());
        REQUIRE(write_start_options(f.data, "as it was started").has_value());
        REQUIRE(drop_new_data(f.data, f.place, 17).has_value());
        CHECK(upgrade_files::text_of(f.data / "global" / "pg_control") == "old control");
        CHECK(start_options(f.data) == "as it was started");
        CHECK_FALSE(fs::exists(f.place));
        CHECK_FALSE(fs::exists(f.old));
    }
}

TEST_CASE("upgrade files: the new data take the old one's place, and the old cannot be started") {
    const upgrade_files f;
    const mark_owner owner{"main", 42, 1, 7};
    REQUIRE(make_new_data_ready(f.place, 5, "as it was started", owner).has_value());
    for (int twice = 0; twice < 2; ++twice) {
        REQUIRE(install_new_data(f.swap).has_value());
        CHECK(upgrade_files::text_of(f.data / "PG_VERSION") == "17");
        CHECK(fs::exists(f.old / "global" / "pg_control.old"));
    }
    CHECK(start_options(f.data) == "as it was started");
    // Standbys ask for each number.
    for (const char* number : {"2", "3", "4", "5"})
        CHECK(fs::exists(f.data / "pg_wal" / ("0000000" + std::string(number) + ".history")));
    const auto mark = read_mark(f.data);
    REQUIRE((mark.has_value() && mark->has_value()));
    CHECK((*mark)->owner == owner);
    CHECK((*mark)->allowed == member_mark::role::primary);
    // The next upgrade from the same version finds another name.
    CHECK(free_old_place(f.data, 15) != f.old);
}

TEST_CASE("upgrade files: undoing never moves what was put in the data directory meanwhile") {
    const upgrade_files f;
    upgrade_files::put(f.data / "PG_VERSION", "a clone");
    fs::remove_all(f.place);
    CHECK_FALSE(return_old_data(f.swap).has_value());
    CHECK(upgrade_files::text_of(f.data / "PG_VERSION") == "a clone");
}

TEST_CASE("upgrade files: a directory that has taken the name for the old data is refused") {
    const upgrade_files f;
    upgrade_files::put(f.data / "PG_VERSION", "15");
    CHECK_FALSE(set_old_data_aside(f.swap).has_value());
}

TEST_CASE("upgrade files: folders of the new version in tablespaces go, others stay") {
    const testing::temporary_directory root;
    const fs::path space = root.path() / "space";
    upgrade_files::put(space / "PG_15_202209061" / "1", "");
    upgrade_files::put(space / "PG_17_202406281" / "1", "");
    const fs::path data = root.path() / "data";
    fs::create_directories(data / "pg_tblspc");
    fs::create_directory_symlink(space, data / "pg_tblspc" / "16400");
    REQUIRE(drop_new_data(data, upgrade_place(data), 17).has_value());
    CHECK(fs::exists(space / "PG_15_202209061"));
    CHECK_FALSE(fs::exists(space / "PG_17_202406281"));
}

TEST_CASE("upgrade files: a data directory behind a link comes back") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    upgrade_files::put(root.path() / "disk" / "main" / "PG_VERSION", "15");
    fs::create_directory_symlink(root.path() / "disk" / "main", data);
    const fs::path place = upgrade_place(data);
    fs::create_directory(place);
    const datadir_swap swap{real_directory(data), free_old_place(data, 15), place};
    REQUIRE(set_old_data_aside(swap).has_value());
    CHECK(upgrade_place(data) == place);
    REQUIRE(return_old_data(swap).has_value());
    CHECK(fs::is_symlink(data));
    CHECK(upgrade_files::text_of(data / "PG_VERSION") == "15");
}

// On a disk of its own, whose folder can be renamed, or is the mount point itself.
struct wal_on_a_disk : upgrade_files {
    fs::path disk = root.path() / "disk" / "wal";
    linked_dir wal{};

    explicit wal_on_a_disk(bool mount_point) {
        put(disk / "0001", "old");
        fs::create_directory_symlink("../disk/wal", old / "pg_wal");
        wal = {"pg_wal", "../disk/wal", disk,
               mount_point ? disk / "repld-old-1.DS_Store" : beside("old-1"),
               mount_point ? disk / "repld-clone.upgrade" : beside("upgrade")};
        fs::remove_all(place / "pg_wal");
        put(wal.staged / "0002", "new");
        fs::create_directory_symlink(wal.staged, place / "pg_wal");
        swap.linked = {wal};
    }
    // What install_new_data() has done when it crashes after that many renames of the WAL.
    void crash_after(int renames) const {
        const bool by_entries = wal.old.parent_path() == disk;
        if (renames >= 1 && by_entries) {
            fs::create_directory(wal.old);
            fs::rename(disk / "0001", wal.old / "0001");
            put(wal.staged / "repld-restore.emptied", "");
        } else if (renames >= 1) {
            fs::rename(disk, wal.old);
        }
        if (renames < 2) return;
        REQUIRE(point_link(old / "pg_wal", wal.old).has_value());
        fs::rename(by_entries ? wal.staged / "0002" : wal.staged,
                   by_entries ? disk / "0002" : disk);
        REQUIRE(point_link(place / "pg_wal", wal.link).has_value());
    }
    [[nodiscard]] fs::path beside(const char* name) const {
        return disk.string() + ".repld-" + name;
    }
};

TEST_CASE("upgrade files: the WAL of both versions stays on its disk") {
    const bool mount_point = GENERATE(false, true);
    const int renames = GENERATE(0, 1, 2);
    const wal_on_a_disk f(mount_point);
    f.crash_after(renames);
    for (int twice = 0; twice < 2; ++twice) {
        REQUIRE(install_new_data(f.swap).has_value());
        CHECK(fs::read_symlink(f.data / "pg_wal") == "../disk/wal");
        CHECK(upgrade_files::text_of(f.disk / "0002") == "new");
        CHECK_FALSE(fs::exists(f.disk / "0001"));
        CHECK(upgrade_files::text_of(f.old / "pg_wal" / "0001") == "old");
        CHECK_FALSE(fs::exists(f.wal.staged));
    }
    REQUIRE(remove_old_data({f.old, 15}).has_value());
    CHECK_FALSE(fs::exists(f.wal.old));
    CHECK(upgrade_files::text_of(f.data / "pg_wal" / "0002") == "new");
}

TEST_CASE("upgrade files: the old WAL comes back from wherever it was") {
    const bool mount_point = GENERATE(false, true);
    const int renames = GENERATE(0, 1, 2);
    // Earlier versions returned the data directory first, and may have crashed right after that.
    const bool data_is_back = GENERATE(false, true);
    const wal_on_a_disk f(mount_point);
    f.crash_after(renames);
    if (data_is_back) fs::rename(f.old, f.data);
    for (int twice = 0; twice < 2; ++twice) {
        REQUIRE(return_old_data(f.swap).has_value());
        CHECK(fs::read_symlink(f.data / "pg_wal") == "../disk/wal");
        CHECK(upgrade_files::text_of(f.disk / "0001") == "old");
        CHECK_FALSE(fs::exists(f.disk / "0002"));
    }
}

TEST_CASE("upgrade files: a link to the WAL leads there from the new version's folder, too") {
    const testing::temporary_directory root;
    const server_home before{root.path() / "15" / "data", ""};
    const server_home now{root.path() / "17" / "data", ""};
    upgrade_files::put(root.path() / "15" / "wal" / "0001", "old");
    fs::create_directories(before.data);
    fs::create_directory_symlink("../wal", before.data / "pg_wal");
    const auto found = plan_upgrade_wal(before.data);
    REQUIRE((found.has_value() && found->has_value()));
    CHECK((*found)->link == "../wal");
    CHECK((*found)->target == root.path() / "15" / "wal");
    CHECK((*found)->staged == root.path() / "15" / "wal.repld-upgrade");
    REQUIRE(move_home(before, now).has_value());
    CHECK(upgrade_files::text_of(now.data / "pg_wal" / "0001") == "old");
}

TEST_CASE("upgrade: settings that the new version does not know become comments") {
    const std::string said =
        "2026-12-20 GMT [1] LOG:  unrecognized configuration parameter \"old_snapshot_threshold\" "
        "in file \"/d/postgresql.conf\" line 2\n"
        "2026-12-20 GMT [1] LOG:  unrecognized configuration parameter \"x\" in file "
        "\"/d/conf.d/a b.conf\" line 17\n"
        "2026-12-20 GMT [1] FATAL:  configuration file \"/d/postgresql.conf\" contains errors\n";
    const std::vector<unknown_setting> expected{{"old_snapshot_threshold", "/d/postgresql.conf", 2},
                                                {"x", "/d/conf.d/a b.conf", 17}};
    CHECK(parse_unknown(said) == expected);
    CHECK(parse_unknown("/var/lib/postgresql/17/main\n").empty());
    CHECK(parse_unknown("unrecognized configuration parameter \"x\" in file \"").empty());

    const std::string changed = comment_out("a = 1\nb = 2\nc = 3", {2, 3});
    CHECK(changed.starts_with("a = 1\n# "));
    CHECK(changed.find("\nb = 2") == std::string::npos);
    CHECK(changed.ends_with("c = 3"));
    CHECK(comment_out("", {1}).empty());
}

TEST_CASE("upgrade: where the programs of another version are looked for") {
    const auto places = program_places("", "/usr/lib/postgresql/15/bin", 17);
    REQUIRE(places.size() == 2);
    CHECK(places.front() == "/usr/lib/postgresql/17/bin");
    CHECK(places.back() == "/usr/pgsql-17/bin");
    CHECK(program_places("", "/usr/pgsql-15/bin", 17).front() == "/usr/pgsql-17/bin");
    CHECK(program_places("/opt/pg17", "/usr/pgsql-15/bin", 17).front() == "/opt/pg17");
}

TEST_CASE("upgrade: initdb is told what the old server was made with") {
    old_properties old;
    old.owner = "admin";
    old.encoding = "UTF8";
    old.collate = old.ctype = "de_DE.UTF-8";
    old.wal_segment_size = 64 * 1024 * 1024;
    const auto has = [](const std::vector<std::string>& words, const std::string& word) {
        return std::find(words.begin(), words.end(), word) != words.end();
    };
    const auto plain = initdb_arguments(old, "/d", "", 17);
    CHECK(has(plain, "--username=admin"));
    CHECK(has(plain, "--wal-segsize=64"));
    CHECK(has(plain, "--lc-collate=de_DE.UTF-8"));
    CHECK_FALSE(has(plain, "--data-checksums"));
    CHECK_FALSE(has(plain, "--no-data-checksums"));
    CHECK(has(initdb_arguments(old, "/d", "", 18), "--no-data-checksums"));
    old.checksums = old.group_access = true;
    old.provider = 'i';
    old.provider_locale = "de-DE";
    const auto more = initdb_arguments(old, "/d", "/wal", 18);
    for (const char* word : {"--data-checksums", "--allow-group-access", "--locale-provider=icu",
                             "--icu-locale=de-DE", "--waldir=/wal"})
        CHECK(has(more, word));
}

TEST_CASE("upgrade: what pg_upgrade does now") {
    CHECK(upgrade_step_of("Linking user relation files                                   ok") ==
          "Linking user relation files");
    CHECK(upgrade_step_of("Performing Upgrade").empty());
    CHECK(upgrade_step_of("    /usr/lib/postgresql/17/bin/vacuumdb --all").empty());
    CHECK(upgrade_step_of("").empty());
}
