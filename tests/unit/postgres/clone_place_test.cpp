// Where copies grow and how they change places with the old files, without a server.
#include "postgres/clone/staging.hpp"

#include <sys/stat.h>

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/format/data_mode.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

void write_down(const fs::path& file, const std::string& text) {
    fs::create_directories(file.parent_path());
    std::ofstream(file, std::ios::binary) << text;
}

std::string bytes_in(const fs::path& file) {
    std::ifstream in(file, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
}

mode_t permissions_of(const fs::path& path) {
    struct stat info {};
    REQUIRE(::stat(path.c_str(), &info) == 0);
    return info.st_mode & 0777;
}

void swap_in(const fs::path& data) {
    const auto swap = plan_clone_swap(data, {});
    REQUIRE(swap);
    REQUIRE(install(*swap));
    REQUIRE(finish_clone_swap(*swap));
}

}  // namespace

TEST_CASE("a data directory that is a mount point keeps its place, and what belongs to it") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    // As where it cannot be renamed.
    const datadir_swap swap{data, data / "repld-old-1.DS_Store", data / "repld-clone"};
    fs::create_directories(data / "lost+found");
    CHECK(is_vacant(data).value());
    write_down(swap.staged / "global/pg_control", "new");
    CHECK(is_vacant(data).value());
    REQUIRE(install(swap));
    REQUIRE(finish_clone_swap(swap));
    CHECK_FALSE(fs::exists(swap.old));
    CHECK(bytes_in(data / "global/pg_control") == "new");
    CHECK(fs::exists(data / "lost+found"));
    CHECK_FALSE(is_vacant(data).value());

    write_down(swap.staged / "global/pg_control", "newer");
    write_down(data / "only-here", "");
    CHECK(free_name_inside(data) == swap.old);
    REQUIRE(install(swap));
    REQUIRE(finish_clone_swap(swap));
    CHECK(bytes_in(data / "global/pg_control") == "newer");
    CHECK(bytes_in(swap.old / "global/pg_control") == "new");
    CHECK_FALSE(fs::exists(data / "only-here"));
    CHECK(fs::exists(data / "lost+found"));
    CHECK_FALSE(fs::exists(swap.staged));
}

TEST_CASE("a data directory that is a link to a folder set aside is cloned to where it leads") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    const fs::path disk = root.path() / "disk";
    fs::create_directories(disk / "main.repld-old-1");
    fs::create_symlink("disk/main/", data);
    REQUIRE(is_vacant(data));
    CHECK(is_vacant(data).value());
    CHECK(real_directory(data) == fs::canonical(disk) / "main");
    CHECK(clone_place(data) == fs::canonical(disk) / "main.repld-clone");
    REQUIRE(make_clone_place(data, ""));
    write_down(clone_place(data) / "PG_VERSION", "15");
    swap_in(data);
    CHECK(fs::is_symlink(data));
    CHECK(bytes_in(disk / "main/PG_VERSION") == "15");
}

TEST_CASE("a first clone leaves no old directories, also with a link made for its WAL") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    fs::create_directories(data);
    fs::create_symlink(root.path() / "wal", data / "pg_wal");
    REQUIRE(make_clone_place(data, "restore it"));
    write_down(clone_place(data) / "pg_wal/0001", "new");
    REQUIRE(move_wal_out(clone_place(data), staged_wal(data)));
    swap_in(data);
    CHECK(bytes_in(root.path() / "wal/0001") == "new");
    CHECK(fs::read_symlink(data / "pg_wal") == root.path() / "wal");
    CHECK(list_directory(root.path()).value().size() == 2);
}

TEST_CASE("nothing is cloned below the mount point of a disk that is not mounted") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    const fs::path disk = root.path() / "disk";
    fs::create_symlink(disk / "main", data);
    const bool mount_point = GENERATE(false, true);
    if (mount_point) fs::create_directories(disk);
    const auto made = make_clone_place(data, "");
    REQUIRE_FALSE(made);
    CHECK(made.error().code == errc::refused);
    CHECK(made.error().detail.find((disk / "main").string()) != std::string::npos);
    CHECK_FALSE(is_vacant(data));
    CHECK(fs::exists(disk) == mount_point);
    CHECK((!mount_point || fs::is_empty(disk)));
}

TEST_CASE("a server whose pg_tblspc leads nowhere may have tablespaces") {
    const testing::temporary_directory root;
    const fs::path links = root.path() / "pg_tblspc";
    CHECK_FALSE(has_tablespaces(root.path()));
    fs::create_symlink(root.path() / "elsewhere", links);
    CHECK(has_tablespaces(root.path()));
    fs::remove(links);
    fs::create_directories(links);
    CHECK_FALSE(has_tablespaces(root.path()));
    fs::create_symlink(root.path() / "gone", links / "16384");
    CHECK(has_tablespaces(root.path()));
}

TEST_CASE("pg_wal on a disk of its own stays there, and the old one keeps its WAL") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    const fs::path wal = root.path() / "disk/wal";
    write_down(wal / "0001", "old");
    write_down(data / "PG_VERSION", "15");
    fs::create_symlink(wal, data / "pg_wal");
    const fs::path copy = clone_place(data);
    REQUIRE(make_clone_place(data, ""));
    const fs::path grown = staged_wal(data);
    CHECK(grown == root.path() / "disk/wal.repld-clone");
    const bool by_command = GENERATE(false, true);
    if (by_command) {
        write_down(copy / "pg_wal/0002", "new");
        write_down(copy / "pg_wal/archive_status/0002.done", "");
        REQUIRE(move_wal_out(copy, grown));
    } else {
        write_down(grown / "0002", "new");
        fs::create_symlink(grown, copy / "pg_wal");
    }
    swap_in(data);
    const fs::path old = root.path() / "data.repld-old-1";
    CHECK(fs::read_symlink(data / "pg_wal") == wal);
    CHECK(bytes_in(data / "pg_wal/0002") == "new");
    CHECK(fs::exists(data / "pg_wal/archive_status/0002.done") == by_command);
    CHECK(bytes_in(old / "pg_wal/0001") == "old");
    CHECK_FALSE(fs::exists(old / "pg_wal/0002"));
}

TEST_CASE("a copy that is given up leaves no WAL behind") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    fs::create_directories(data);
    fs::create_symlink(root.path() / "wal", data / "pg_wal");  // made for the first clone
    CHECK(is_vacant(data).value());
    write_down(staged_wal(data) / "0001", "half");
    REQUIRE(clear_clone_place(data));
    CHECK_FALSE(fs::exists(staged_wal(data)));
    CHECK(fs::is_symlink(data / "pg_wal"));
}

TEST_CASE("a data directory that its group may read stays one") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    const fs::path copy = root.path() / "copy";
    write_down(data / "PG_VERSION", "15");
    write_down(copy / "PG_VERSION", "15");
    write_down(copy / "base/1", "");
    for (const fs::path& file : {copy / "PG_VERSION", copy / "base/1"}) ::chmod(file.c_str(), 0600);
    ::chmod((copy / "base").c_str(), 0700);
    ::chmod(data.c_str(), 0700);
    CHECK(mode_of_copy(copy, data) == 0700);
    CHECK(file_mode_in(data) == 0600);
    ::chmod(data.c_str(), 0750);
    CHECK(file_mode_in(data) == 0640);
    REQUIRE(mode_of_copy(copy, data) == 0750);
    REQUIRE(set_mode(copy, 0750));
    CHECK(permissions_of(copy) == 0750);
    CHECK(permissions_of(copy / "base") == 0750);
    CHECK(permissions_of(copy / "base/1") == 0640);
    // Nothing is replaced: as its source has it.
    CHECK(mode_of_copy(copy, root.path() / "nothing") == 0750);
}

TEST_CASE("links to configuration and logs stay links, and a start keeps its arguments") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    const fs::path copy = root.path() / "copy";
    fs::create_directories(data);
    for (const char* name : {"conf.d", "log", "server.crt", "base"})
        fs::create_symlink(root.path() / "elsewhere", data / name);
    write_down(data / "postmaster.opts", "own");
    write_down(copy / "log/theirs.log", "");
    write_down(copy / "base/1", "theirs");
    REQUIRE(save_local_files(data, root.path() / "saved"));
    REQUIRE(restore_local_files(root.path() / "saved", copy));
    for (const char* name : {"conf.d", "log", "server.crt"})
        CHECK(fs::read_symlink(copy / name) == root.path() / "elsewhere");
    CHECK(bytes_in(copy / "postmaster.opts") == "own");
    CHECK(bytes_in(copy / "base/1") == "theirs");
}

TEST_CASE("an owner's setting that is kept aside goes where the configuration goes") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    const fs::path copy = root.path() / "copy";
    write_down(data / "postgresql.auto.conf", "restore_command = 'false'\n");
    write_down(data / "repld.restore_command", "=cp /archive/%f %p");
    write_down(data / "repld.seed", "data of an upgrade");
    write_down(copy / "repld.wal_keep_size", "of the source");
    REQUIRE(save_local_files(data, root.path() / "saved"));
    REQUIRE(restore_local_files(root.path() / "saved", copy));
    CHECK(bytes_in(copy / "repld.restore_command") == "=cp /archive/%f %p");
    CHECK_FALSE(fs::exists(copy / "repld.wal_keep_size"));
    CHECK_FALSE(fs::exists(copy / "repld.seed"));
}
