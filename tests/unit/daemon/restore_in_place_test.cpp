// Restored data and a server's own change places, on real folders and without a server.
#include <sys/stat.h>

#include <cerrno>
#include <system_error>

#include "catch.hpp"
#include "operations/restore/note_file.hpp"
#include "operations/restore/side_place.hpp"
#include "operations/restore/side_server.hpp"
#include "operations/restore/tablespaces.hpp"
#include "platform/os_error.hpp"
#include "postgres/datadir/folder_exchange.hpp"
#include "postgres/format/settings_file.hpp"
#include "restored_pair.hpp"

using namespace repld;
using postgres::folder_exchange;
using postgres::set_aside;

namespace {

namespace fs = std::filesystem;
using namespace repld::testing;

}  // namespace

TEST_CASE("restore: data change places and back, wherever they and their WAL are") {
    const bool mount_point = GENERATE(false, true);
    const bool linked = GENERATE(false, true);
    CAPTURE(mount_point, linked);
    const restored_pair pair(mount_point, linked);
    const data_exchange& x = pair.x;
    REQUIRE(carry_wal(x, pair.stopped));
    REQUIRE(make_own(x, pair.stopped));
    // Should the host boot now, nobody writes into them.
    CHECK(fs::exists(x.restored / "standby.signal"));
    CHECK(
        fs::exists(x.restored / "pg_wal/archive_status" / (first_segment + std::string(".ready"))));
    CHECK(lies_beside(x));
    CHECK_FALSE(is_exchanged(x));
    for (int times = 0; times < 2; ++times) {
        REQUIRE(bring_in(x));
        CHECK(pair.has_new(x.own));
        CHECK(pair.has_old(x.old_data));
        CHECK(is_exchanged(x));
        CHECK_FALSE(lies_beside(x));
    }
    CHECK(fs::exists((mount_point ? x.own : x.old_data) / "lost+found"));
    if (linked) {
        CHECK(fs::read_symlink(x.own / "pg_wal") == "../disk/wal");
        CHECK(fs::read_symlink(x.own / "pg_tblspc/16384") == pair.root.path() / "slow");
        CHECK(said_in(pair.root.path() / "slow/PG_17_202406281/5/1") == "of another server");
        // Archived WAL needs no room on that disk.
        CHECK_FALSE(fs::exists(x.own / "pg_wal" / archived_segment));
    }
    for (int times = 0; times < 2; ++times) {
        REQUIRE(take_back(x));
        CHECK(pair.has_old(x.own));
        CHECK(pair.has_new(x.restored));
        CHECK_FALSE(is_exchanged(x));
    }
    CHECK(fs::exists(x.own / "lost+found"));
}

TEST_CASE("restore: the old data come back from the middle of an exchange") {
    const bool mount_point = GENERATE(false, true);
    CAPTURE(mount_point);
    const restored_pair pair(mount_point, true);
    const data_exchange& x = pair.x;
    REQUIRE(carry_wal(x, pair.stopped));
    SECTION("the restored WAL does not come") {
        const fs::path hidden = pair.root.path() / "hidden";
        fs::rename(x.linked.front().fresh, hidden);
        CHECK_FALSE(bring_in(x));
        CHECK_FALSE(fs::exists(x.own / "global"));
        fs::rename(hidden, x.linked.front().fresh);
    }
    SECTION("the restored tablespace does not come") {
        const fs::path place = x.linked.back().folder / "PG_15_202209061";
        const fs::path hidden = pair.root.path() / "hidden";
        fs::rename(x.linked.back().fresh / "PG_15_202209061", hidden);
        CHECK_FALSE(bring_in(x));
        CHECK_FALSE(fs::exists(place));
        fs::rename(hidden, x.linked.back().fresh / "PG_15_202209061");
    }
    SECTION("the old data are aside, and their WAL is not") {
        REQUIRE(set_aside({x.own, x.old_data, x.restored}));
    }
    SECTION("a disk is not mounted after a reboot") {
        const bool with_wal = GENERATE(false, true);
        const fs::path disk = pair.root.path() / (with_wal ? "disk" : "slow");
        const fs::path hidden = pair.root.path() / "hidden";
        REQUIRE(bring_in(x));
        fs::rename(disk, hidden);
        CHECK_FALSE(take_back(x));
        CHECK(said_in(x.own / "global/pg_control") == "new");
        fs::rename(hidden, disk);
    }
    REQUIRE(take_back(x));
    CHECK(pair.has_old(x.own));
    CHECK(fs::read_symlink(x.own / "pg_wal") == "../disk/wal");
    REQUIRE(bring_in(x));
    CHECK(pair.has_new(x.own));
}

TEST_CASE("restore: half of the files of a mount point were moved") {
    const restored_pair pair(true, false);
    const folder_exchange f{pair.x.own, pair.x.old_data, pair.x.restored};
    SECTION("out of it") {
        fs::create_directory(f.old);
        fs::rename(f.own / "global", f.old / "global");
    }
    SECTION("into it") {
        REQUIRE(set_aside(f));
        fs::rename(f.fresh / "base", f.own / "base");
    }
    SECTION("out of it again") {
        REQUIRE(set_aside(f));
        REQUIRE(bring(f));
        fs::rename(f.own / "global", f.fresh / "global");
        CHECK(lies_beside(pair.x));
    }
    SECTION("back into it") {
        REQUIRE(set_aside(f));
        fs::rename(f.fresh / "base", f.own / "base");
        REQUIRE(take_out(f));
        fs::rename(f.old / "base", f.own / "base");
    }
    REQUIRE(take_back(pair.x));
    CHECK(pair.has_old(f.own));
    CHECK(pair.has_new(f.fresh));
    CHECK_FALSE(fs::exists(f.old));
}

TEST_CASE("restore: each linked folder has its place, and a tablespace its counterpart") {
    const restored_pair pair(false, true);
    const data_exchange& x = pair.x;
    const auto placed = place_tablespaces(x.own, {{"16384", "slow"}, {"1663", "pg_default"}});
    REQUIRE(placed);
    REQUIRE(placed->size() == 1);
    const auto planned = plan_exchange(x.own, x.restored, *placed);
    REQUIRE(planned);
    CHECK(planned->old_data == x.old_data);
    REQUIRE(planned->linked.size() == 2);
    CHECK(planned->linked.front().old.filename() == "wal.repld-old-1");
    CHECK(planned->linked.back().part == "PG_15_202209061");
    CHECK(planned->linked.back().old.filename() == "repld-old-1.DS_Store");

    CHECK(place_tablespaces(x.own, {{"16384", "a/b"}})->empty());
    // It was dropped since, or the tool has put it into the folder that is removed at the end.
    CHECK(plan_exchange(x.own, x.restored, {}).error().code == errc::refused);
    lay_down(pair.root.path() / "elsewhere/PG_15_202209061/1", "");
    fs::remove(x.restored / "pg_tblspc/16384");
    fs::create_symlink(pair.root.path() / "elsewhere", x.restored / "pg_tblspc/16384");
    CHECK(plan_exchange(x.own, x.restored, *placed).error().code == errc::refused);
    CHECK(check_later_tablespaces(x.own, x.restored));
    // One that only the present server has stays with it. The replay of its creation would write
    // into it.
    fs::remove(x.restored / "pg_tblspc/16384");
    CHECK(check_later_tablespaces(x.own, x.restored).error().code == errc::refused);
    CHECK(plan_exchange(x.own, x.restored, *placed)->linked.back().old.empty());
}

TEST_CASE("restore: data without the beginning of their own WAL take nobody's place") {
    const restored_pair pair(false, GENERATE(false, true));
    CHECK(check_wal(pair.x, pair.stopped));
    fs::remove(pair.x.restored / "pg_wal" / first_segment);
    CHECK(check_wal(pair.x, pair.stopped).error().code == errc::refused);
    const auto carried = carry_wal(pair.x, pair.stopped);
    REQUIRE_FALSE(carried);
    CHECK(carried.error().code == errc::refused);
    CHECK(pair.has_new(pair.x.restored));
}

TEST_CASE("restore: WAL that was carried to another disk leaves it again, and nothing is lost") {
    const restored_pair pair(GENERATE(false, true), true);
    const data_exchange& x = pair.x;
    const fs::path wal = x.restored / "pg_wal";
    REQUIRE(carry_wal(x, pair.stopped));
    REQUIRE(fs::is_symlink(wal));
    SECTION("before the data change places") {}
    SECTION("after they did") {
        REQUIRE(bring_in(x));
        REQUIRE(take_back(x));
    }
    SECTION("from the middle of it") {
        fs::remove(wal);
    }
    for (int times = 0; times < 2; ++times) {
        REQUIRE(return_wal(x));
        CHECK(fs::is_directory(fs::symlink_status(wal)));
        CHECK(said_in(wal / archived_segment) == "new");
        CHECK_FALSE(fs::exists(x.linked.front().fresh));
        CHECK(pair.has_old(x.own));
        CHECK(pair.has_new(x.restored));
    }
    // They can be taken once more.
    const auto planned = plan_exchange(x.own, x.restored, x.linked);
    REQUIRE(planned);
    CHECK(planned->linked.size() == 2);
    CHECK(carry_wal(x, pair.stopped));
}

TEST_CASE("restore: a server that needs room gets it on every disk") {
    const restored_pair pair(GENERATE(false, true), true);
    REQUIRE(carry_wal(pair.x, pair.stopped));
    REQUIRE(make_room({pair.x.restored.parent_path()}, pair.x.linked));
    for (const linked_folder& f : pair.x.linked) CHECK_FALSE(fs::exists(f.fresh));
    CHECK(pair.has_old(pair.x.own));
    CHECK(lies_beside(pair.x));
}

TEST_CASE("restore: data that come back from the cluster's place reach nobody") {
    const restored_pair pair(false, false);
    const data_exchange& x = pair.x;
    lay_down(x.restored / "PG_VERSION", "15\n");
    lay_down(x.own / "postgresql.auto.conf", "archive_mode = 'on'\nlisten_addresses = '*'\n");
    REQUIRE(make_own(x, pair.stopped));
    side_server s;
    s.place.root = x.restored.parent_path();
    REQUIRE(prepare_again(s));
    const auto says = [&x](const char* name) {
        return postgres::read_auto_setting(x.restored, name)->value_or("nothing");
    };
    CHECK(says("archive_mode") == "off");
    CHECK(says("listen_addresses").empty());
    // If these data are taken, the WAL of people's changes must be complete.
    CHECK(says("wal_keep_size") == "1TB");
    CHECK_FALSE(fs::exists(x.restored / "standby.signal"));
}

TEST_CASE("restore: data that are not complete in their folder take nobody's place") {
    const restored_pair pair(false, false);
    const data_exchange& x = pair.x;
    const fs::path wal = x.restored / "pg_wal";
    fs::create_symlink("base", x.restored / "moves-along");
    CHECK(plan_exchange(x.own, x.restored, {}));
    // A tool has put it beside them, into the folder that is removed at the end.
    fs::rename(wal, x.restored.parent_path() / "pg_wal");
    fs::create_symlink(x.restored.parent_path() / "pg_wal", wal);
    const auto planned = plan_exchange(x.own, x.restored, {});
    REQUIRE_FALSE(planned);
    CHECK(planned.error().detail.find("\"pg_wal\" of the restored data") == 0);
}

TEST_CASE("restore: a tablespace in the data directory cannot change places") {
    const restored_pair pair(false, false);
    const data_exchange& x = pair.x;
    linked_folder inner;
    inner.label = "inner";
    inner.name = "pg_tblspc/16384";
    inner.link = inner.folder = fs::canonical(x.own) / "inner";
    inner.fresh = inner.folder / "repld-restore.DS_Store";
    lay_down(inner.folder / "PG_15_202209061/5/1", "old");
    lay_down(inner.fresh / "PG_15_202209061/5/1", "new");
    fs::create_directory(x.restored / "pg_tblspc");
    fs::create_symlink(inner.fresh, x.restored / "pg_tblspc/16384");
    const auto planned = plan_exchange(x.own, x.restored, {inner});
    REQUIRE_FALSE(planned);
    CHECK(planned.error().detail == "Tablespace \"inner\" lies in the data directory.");
}

TEST_CASE("restore: a tool finds the disk of each tablespace under its name") {
    const testing::temporary_directory root;
    const side_place place{root.path() / "restored"};
    linked_folder slow;
    slow.label = "slow";
    slow.folder = root.path() / "disk";
    slow.fresh = slow.folder / "repld-restore.DS_Store";
    fs::create_directory(slow.folder);
    REQUIRE(make_all_folders(place, {slow}));
    lay_down(place.tablespaces() / "slow/PG_15_202209061/1", "new");
    CHECK(said_in(slow.fresh / "PG_15_202209061/1") == "new");
    fs::create_directory(place.data() / "pg_tblspc");
    fs::create_symlink(place.tablespaces() / "slow", place.data() / "pg_tblspc/16384");
    CHECK(check_links(place, {slow}));
    CHECK(check_links(place, {}).error().code == errc::refused);
    // PostgreSQL would make a link to the cluster's own tablespace.
    lay_down(place.data() / tablespace_map, "16384 /srv/slow\n");
    CHECK(check_links(place, {slow}));
    lay_down(place.data() / tablespace_map, "16384 /srv/slow\n16385 /srv/fast\n");
    CHECK(check_links(place, {slow}).error().message.find("16385") != std::string::npos);
    // Nothing is taken that is there already.
    fs::remove_all(place.root);
    CHECK(make_all_folders(place, {slow}).error().code == errc::refused);
    CHECK_FALSE(fs::exists(place.root));
}

TEST_CASE("restore: half a removal can go on") {
    const testing::temporary_directory root;
    const side_place place{root.path() / "restored"};
    REQUIRE(make_folders(place));
    lay_down(place.data() / "base/1", "");
    linked_folder wal;
    wal.fresh = root.path() / "wal";
    const auto folders = folders_of(place, {wal});
    REQUIRE(folders.size() == 4);
    for (const std::string& folder : folders) {
        CHECK(may_remove(place.root));
        fs::remove_all(folder);
    }
    CHECK_FALSE(fs::exists(place.root));
    CHECK(folders_of(place, {}).size() == 3);
}

TEST_CASE("restore: a note that comes late does not count") {
    const testing::temporary_directory root;
    const fs::path file = root.path() / "restored.json";
    restore_note note;
    note.target.time_us = 1;
    note.at = restore_note::step::serving;
    REQUIRE(write_restore_note(file, note));
    note.at = restore_note::step::replacing;
    REQUIRE(keep_restore_note(file, note));
    const auto seen = read_restore_note(file);
    REQUIRE(seen);
    REQUIRE(seen->has_value());
    CHECK((*seen)->at == restore_note::step::replacing);
    // A full disk keeps nobody from going back: it is not written again.
    const auto inode = [&file] {
        struct stat info {};
        REQUIRE(::stat(file.c_str(), &info) == 0);
        return info.st_ino;
    };
    const fs::path held = root.path() / "held";
    fs::create_hard_link(file, held);
    const auto before = inode();
    REQUIRE(keep_restore_note(file, note));
    CHECK(inode() == before);
}

TEST_CASE("restore: data that are given up make room for their own note") {
    const restored_pair pair(false, false);
    const side_place place{pair.x.restored.parent_path()};
    const fs::path file = pair.root.path() / "restored.json";
    restore_note note;
    note.target.time_us = 1;
    note.at = restore_note::step::serving;
    REQUIRE(write_restore_note(file, note));
    note.at = restore_note::step::beside;
    int trouble = ENOSPC;
    const note_writer full = [&](const fs::path& to, const restore_note& what) -> result<void> {
        if (fs::exists(place.data() / "base"))
            return platform::os_error("could not write file", trouble);
        return write_restore_note(to, what);
    };
    SECTION("on a full disk") {
        REQUIRE(keep_last_note(file, note, place, full));
        CHECK((*read_restore_note(file))->at == restore_note::step::beside);
        CHECK_FALSE(fs::exists(place.data() / "pg_wal"));
        // Had the host died before the note was written: the old data serve, and the rest goes.
        CHECK(lies_beside(pair.x));
        CHECK(end_of(restore_note::step::serving, lies_beside(pair.x)) == restore_end::back);
        CHECK(pair.has_old(pair.x.own));
    }
    SECTION("for no other reason") {
        trouble = EACCES;
        CHECK_FALSE(keep_last_note(file, note, place, full));
        CHECK(pair.has_new(place.data()));
    }
    SECTION("where the note says so already nothing has to go") {
        REQUIRE(write_restore_note(file, note));
        CHECK(keep_last_note(file, note, place, full));
        CHECK(pair.has_new(place.data()));
    }
}
