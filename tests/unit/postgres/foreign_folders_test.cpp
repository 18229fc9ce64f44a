#include "postgres/datadir/layout.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/rewind/rewind_run.hpp"

using namespace repld::postgres;

namespace fs = std::filesystem;

TEST_CASE("folders that the server's user may not read, and old copies that pg_rewind would see") {
    const repld::testing::temporary_directory root;
    const fs::path data = root.path() / "data";
    const fs::path space = root.path() / "space";
    for (const char* name : {"lost+found", "base", "pg_wal/archive_status", "pg_wal/repld-old-1",
                             "pg_tblspc", "repld-old-1.DS_Store"})
        fs::create_directories(data / name);
    fs::create_directories(space / "lost+found");
    fs::create_directories(space / "PG_15_202209061");
    fs::create_directory_symlink(space, data / "pg_tblspc" / "16400");
    const bool is_root = ::geteuid() == 0;
    constexpr uid_t server_user = 65534;
    for (const fs::path& folder : {data, data / "base", space / "PG_15_202209061"})
        if (is_root) REQUIRE(::chown(folder.c_str(), server_user, server_user) == 0);
    // As mkfs leaves them: root's; without root's rights at least nobody's.
    for (const fs::path& folder : {data / "lost+found", space / "lost+found"})
        REQUIRE(::chmod(folder.c_str(), is_root ? 0700 : 0) == 0);

    auto found = find_foreign_folders(data).value();
    std::sort(found.closed.begin(), found.closed.end());
    CHECK(found.closed == std::vector<std::string>{"lost+found", "pg_tblspc/16400/lost+found"});
    CHECK(found.exposed == std::vector<std::string>{"pg_wal/repld-old-1"});
    CHECK(free_name_inside(data) == data / "repld-old-2.DS_Store");
    CHECK_FALSE(find_foreign_folders(root.path() / "nowhere"));
    for (const fs::path& folder : {data / "lost+found", space / "lost+found"})
        REQUIRE(::chmod(folder.c_str(), 0700) == 0);
}

TEST_CASE("pg_rewind tells which old copy it would delete") {
    CHECK(old_copy_removed("pg_rewind: repld-old-1 (REMOVE)") == "repld-old-1");
    CHECK(old_copy_removed("pg_rewind: debug: pg_wal/repld-old-2/base/1 (REMOVE)") ==
          "pg_wal/repld-old-2");
    CHECK(old_copy_removed("pg_rewind: repld-old-1/base (CREATE)").empty());
    CHECK(old_copy_removed("pg_rewind: base/1/1259 (REMOVE)").empty());
}
