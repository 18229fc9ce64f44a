// Restored data and a server's own change places, on real folders and without a server.
#include <cerrno>
#include <system_error>

#include "../process/run_task.hpp"
#include "catch.hpp"
#include "operations/restore/stager.hpp"
#include "operations/restore/staging_dir.hpp"
#include "operations/restore/staging_server.hpp"
#include "platform/os_error.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/datadir/tablespace.hpp"
#include "postgres/format/settings_file.hpp"
#include "restored_pair.hpp"

using namespace repld;

namespace {

namespace fs = std::filesystem;
using namespace repld::testing;

using disk_job = std::function<result<void>()>;
constexpr duration disk_job_limit = std::chrono::seconds(10);

task<result<void>> run_at_once(disk_job job, duration) {
    co_return job();
}

journal_file<restore_journal> journal_in(const fs::path& directory,
                                         journal_file<restore_journal>::disk_queue disk) {
    return {directory / "restored.json", decode_restore_journal, std::move(disk)};
}

}  // namespace

TEST_CASE("restore: data change places and back, wherever they and their WAL are") {
    const bool mount_point = GENERATE(false, true);
    const bool linked = GENERATE(false, true);
    CAPTURE(mount_point, linked);
    const restored_pair pair(mount_point, linked);
    const datadir_swap& x = pair.x;
    REQUIRE(carry_wal(x, pair.stopped));
    REQUIRE(adopt_configuration(x, pair.stopped));
    // Should the host boot now, nobody writes into them.
    CHECK(fs::exists(x.staged / "standby.signal"));
    CHECK(fs::exists(x.staged / "pg_wal/archive_status" / (first_segment + std::string(".ready"))));
    CHECK(is_staged(x));
    CHECK_FALSE(swap_has_begun(x));
    for (int times = 0; times < 2; ++times) {
        REQUIRE(install(x));
        CHECK(pair.has_new(x.live));
        CHECK(pair.has_old(x.old));
        CHECK(swap_has_begun(x));
        CHECK_FALSE(is_staged(x));
    }
    CHECK(fs::exists((mount_point ? x.live : x.old) / "lost+found"));
    if (linked) {
        CHECK(fs::read_symlink(x.live / "pg_wal") == "../disk/wal");
        CHECK(fs::read_symlink(x.live / "pg_tblspc/16384") == pair.root.path() / "slow");
        CHECK(said_in(pair.root.path() / "slow/PG_17_202406281/5/1") == "of another server");
        // Archived WAL needs no room on that disk.
        CHECK_FALSE(fs::exists(x.live / "pg_wal" / archived_segment));
    }
    for (int times = 0; times < 2; ++times) {
        REQUIRE(roll_back(x));
        CHECK(pair.has_old(x.live));
        CHECK(pair.has_new(x.staged));
        CHECK_FALSE(swap_has_begun(x));
    }
    CHECK(fs::exists(x.live / "lost+found"));
}

TEST_CASE("restore: the old data come back from the middle of an exchange") {
    const bool mount_point = GENERATE(false, true);
    CAPTURE(mount_point);
    const restored_pair pair(mount_point, true);
    const datadir_swap& x = pair.x;
    REQUIRE(carry_wal(x, pair.stopped));
    SECTION("the restored WAL does not come") {
        const fs::path hidden = pair.root.path() / "hidden";
        fs::rename(x.linked.front().staged, hidden);
        CHECK_FALSE(install(x));
        CHECK_FALSE(fs::exists(x.live / "global"));
        fs::rename(hidden, x.linked.front().staged);
    }
    SECTION("the restored tablespace does not come") {
        const fs::path place = x.linked.back().target / "PG_15_202209061";
        const fs::path hidden = pair.root.path() / "hidden";
        fs::rename(x.linked.back().staged / "PG_15_202209061", hidden);
        CHECK_FALSE(install(x));
        CHECK_FALSE(fs::exists(place));
        fs::rename(hidden, x.linked.back().staged / "PG_15_202209061");
    }
    SECTION("the old data are aside, and their WAL is not") {
        REQUIRE(set_old_aside(x));
    }
    SECTION("a disk is not mounted after a reboot") {
        const bool with_wal = GENERATE(false, true);
        const fs::path disk = pair.root.path() / (with_wal ? "disk" : "slow");
        const fs::path hidden = pair.root.path() / "hidden";
        REQUIRE(install(x));
        fs::rename(disk, hidden);
        CHECK_FALSE(roll_back(x));
        CHECK(said_in(x.live / "global/pg_control") == "new");
        fs::rename(hidden, disk);
    }
    REQUIRE(roll_back(x));
    CHECK(pair.has_old(x.live));
    CHECK(fs::read_symlink(x.live / "pg_wal") == "../disk/wal");
    REQUIRE(install(x));
    CHECK(pair.has_new(x.live));
}

TEST_CASE("restore: each linked folder has its place, and a tablespace its counterpart") {
    const restored_pair pair(false, true);
    const datadir_swap& x = pair.x;
    const auto placed = place_tablespaces(x.live, {{"16384", "slow"}, {"1663", "pg_default"}});
    REQUIRE(placed);
    REQUIRE(placed->size() == 1);
    const auto planned = plan_swap(x.live, x.staged, *placed);
    REQUIRE(planned);
    CHECK(planned->old == x.old);
    REQUIRE(planned->linked.size() == 2);
    CHECK(planned->linked.front().old.filename() == "wal.repld-old-1");
    CHECK(planned->linked.back().new_parts == std::vector<fs::path>{"PG_15_202209061"});
    CHECK(planned->linked.back().old.filename() == "repld-old-1.DS_Store");

    CHECK(place_tablespaces(x.live, {{"16384", "a/b"}})->empty());
    // It was dropped since, or the tool has put it into the folder that is removed at the end.
    CHECK(plan_swap(x.live, x.staged, {}).error().code == errc::refused);
    lay_down(pair.root.path() / "elsewhere/PG_15_202209061/1", "");
    fs::remove(x.staged / "pg_tblspc/16384");
    fs::create_symlink(pair.root.path() / "elsewhere", x.staged / "pg_tblspc/16384");
    CHECK(plan_swap(x.live, x.staged, *placed).error().code == errc::refused);
    CHECK(check_later_tablespaces(x.live, x.staged));
    // One that only the present server has stays with it. The replay of its creation would write
    // into it.
    fs::remove(x.staged / "pg_tblspc/16384");
    CHECK(check_later_tablespaces(x.live, x.staged).error().code == errc::refused);
    CHECK(plan_swap(x.live, x.staged, *placed)->linked.back().old.empty());
}

TEST_CASE("restore: data without the beginning of their own WAL take nobody's place") {
    const restored_pair pair(false, GENERATE(false, true));
    CHECK(check_wal(pair.x, pair.stopped));
    fs::remove(pair.x.staged / "pg_wal" / first_segment);
    CHECK(check_wal(pair.x, pair.stopped).error().code == errc::refused);
    const auto carried = carry_wal(pair.x, pair.stopped);
    REQUIRE_FALSE(carried);
    CHECK(carried.error().code == errc::refused);
    CHECK(pair.has_new(pair.x.staged));
}

TEST_CASE("restore: WAL that was carried to another disk leaves it again, and nothing is lost") {
    const restored_pair pair(GENERATE(false, true), true);
    const datadir_swap& x = pair.x;
    const fs::path wal = x.staged / "pg_wal";
    REQUIRE(carry_wal(x, pair.stopped));
    REQUIRE(fs::is_symlink(wal));
    SECTION("before the data change places") {}
    SECTION("after they did") {
        REQUIRE(install(x));
        REQUIRE(roll_back(x));
    }
    SECTION("from the middle of it") {
        fs::remove(wal);
    }
    for (int times = 0; times < 2; ++times) {
        REQUIRE(return_wal(x));
        CHECK(fs::is_directory(fs::symlink_status(wal)));
        CHECK(said_in(wal / archived_segment) == "new");
        CHECK_FALSE(fs::exists(x.linked.front().staged));
        CHECK(pair.has_old(x.live));
        CHECK(pair.has_new(x.staged));
    }
    // They can be taken once more.
    const auto planned = plan_swap(x.live, x.staged, x.linked);
    REQUIRE(planned);
    CHECK(planned->linked.size() == 2);
    CHECK(carry_wal(x, pair.stopped));
}

TEST_CASE("restore: a server that needs room gets it on every disk") {
    const restored_pair pair(GENERATE(false, true), true);
    REQUIRE(carry_wal(pair.x, pair.stopped));
    REQUIRE(free_staged_space({pair.x.staged.parent_path()}, pair.x.linked));
    for (const linked_dir& f : pair.x.linked) CHECK_FALSE(fs::exists(f.staged));
    CHECK(pair.has_old(pair.x.live));
    CHECK(is_staged(pair.x));
}

TEST_CASE("restore: data that come back from the cluster's place reach nobody") {
    const restored_pair pair(false, false);
    const datadir_swap& x = pair.x;
    lay_down(x.staged / "PG_VERSION", "15\n");
    lay_down(x.live / "postgresql.auto.conf", "archive_mode = 'on'\nlisten_addresses = '*'\n");
    REQUIRE(adopt_configuration(x, pair.stopped));
    staging_server s;
    s.place.root = x.staged.parent_path();
    REQUIRE(prepare_restart(s));
    const auto says = [&x](const char* name) {
        return postgres::read_auto_setting(x.staged, name)->value_or("nothing");
    };
    CHECK(says("archive_mode") == "off");
    CHECK(says("listen_addresses").empty());
    // If these data are taken, the WAL of people's changes must be complete.
    CHECK(says("wal_keep_size") == "1TB");
    CHECK_FALSE(fs::exists(x.staged / "standby.signal"));
}

TEST_CASE("restore: data that are not complete in their folder take nobody's place") {
    const restored_pair pair(false, false);
    const datadir_swap& x = pair.x;
    const fs::path wal = x.staged / "pg_wal";
    fs::create_symlink("base", x.staged / "moves-along");
    CHECK(plan_swap(x.live, x.staged, {}));
    // A tool has put it beside them, into the folder that is removed at the end.
    fs::rename(wal, x.staged.parent_path() / "pg_wal");
    fs::create_symlink(x.staged.parent_path() / "pg_wal", wal);
    const auto planned = plan_swap(x.live, x.staged, {});
    REQUIRE_FALSE(planned);
    CHECK(planned.error().detail.find("\"pg_wal\" in the restored data") == 0);
}

TEST_CASE("restore: a tablespace in the data directory cannot change places") {
    const restored_pair pair(false, false);
    const datadir_swap& x = pair.x;
    linked_dir inner;
    inner.label = "inner";
    inner.name = "pg_tblspc/16384";
    inner.link = inner.target = fs::canonical(x.live) / "inner";
    inner.staged = inner.target / "repld-restore.DS_Store";
    lay_down(inner.target / "PG_15_202209061/5/1", "old");
    lay_down(inner.staged / "PG_15_202209061/5/1", "new");
    fs::create_directory(x.staged / "pg_tblspc");
    fs::create_symlink(inner.staged, x.staged / "pg_tblspc/16384");
    const auto planned = plan_swap(x.live, x.staged, {inner});
    REQUIRE_FALSE(planned);
    CHECK(planned.error().detail == "Tablespace \"inner\" is inside the data directory.");
}

TEST_CASE("restore: a tool finds the disk of each tablespace under its name") {
    const testing::temporary_directory root;
    const staging_dir place{root.path() / "restored"};
    linked_dir slow;
    slow.label = "slow";
    slow.target = root.path() / "disk";
    slow.staged = slow.target / "repld-restore.DS_Store";
    fs::create_directory(slow.target);
    REQUIRE(create_staging_dirs(place, {slow}));
    lay_down(place.tablespaces() / "slow/PG_15_202209061/1", "new");
    CHECK(said_in(slow.staged / "PG_15_202209061/1") == "new");
    fs::create_directory(place.data() / "pg_tblspc");
    fs::create_symlink(place.tablespaces() / "slow", place.data() / "pg_tblspc/16384");
    CHECK(check_links(place, {slow}));
    CHECK(check_links(place, {}).error().code == errc::refused);
    // PostgreSQL would make a link to the cluster's own tablespace.
    lay_down(place.data() / postgres::tablespace_map, "16384 /srv/slow\n");
    CHECK(check_links(place, {slow}));
    lay_down(place.data() / postgres::tablespace_map, "16384 /srv/slow\n16385 /srv/fast\n");
    CHECK(check_links(place, {slow}).error().message.find("16385") != std::string::npos);
    // Nothing is taken that is there already.
    fs::remove_all(place.root);
    CHECK(create_staging_dirs(place, {slow}).error().code == errc::refused);
    CHECK_FALSE(fs::exists(place.root));
}

TEST_CASE("restore: half a removal can go on") {
    const testing::temporary_directory root;
    const staging_dir place{root.path() / "restored"};
    REQUIRE(create_staging_dirs(place, {}));
    lay_down(place.data() / "base/1", "");
    linked_dir wal;
    wal.staged = root.path() / "wal";
    const auto folders = staged_directories(place, {wal});
    REQUIRE(folders.size() == 4);
    for (const std::string& folder : folders) {
        CHECK(check_removable(place.root));
        fs::remove_all(folder);
    }
    CHECK_FALSE(fs::exists(place.root));
    CHECK(staged_directories(place, {}).size() == 3);
}

TEST_CASE("restore: a journal is overwritten if it differs, and only then") {
    const testing::temporary_directory root;
    const auto file = journal_in(root.path(), run_at_once);
    restore_journal journal;
    journal.target.time_us = 1;
    journal.at = operation::phase::serving;
    REQUIRE(run_task(file.write(journal, disk_job_limit)));
    journal.at = operation::phase::replacing;
    REQUIRE(run_task(file.write(journal, disk_job_limit)));
    CHECK(*run_task(file.read(disk_job_limit)) == journal);
    // Or a full disk would block the undo.
    const fs::path held = root.path() / "held";
    fs::create_hard_link(file.path(), held);
    REQUIRE(run_task(file.write(journal, disk_job_limit)));
    CHECK(fs::equivalent(file.path(), held));
}

TEST_CASE("restore: data that is given up makes room for its own journal") {
    const restored_pair pair(false, false);
    const staging_dir place{pair.x.staged.parent_path()};
    restore_journal journal;
    journal.target.time_us = 1;
    journal.place = place.root;
    int failure = ENOSPC;
    const auto file = journal_in(pair.root.path(), [&](disk_job job, duration) {
        if (fs::exists(place.data() / "base"))
            job = [&] { return platform::os_error("could not write file", failure); };
        return run_at_once(std::move(job), disk_job_limit);
    });
    async::disk_worker disk;
    SECTION("on a full disk") {
        REQUIRE(run_task(write_making_room(file, journal, disk)));
        CHECK(*run_task(file.read(disk_job_limit)) == journal);
        CHECK_FALSE(fs::exists(place.data() / "pg_wal"));
        // Had the host died before the write, this would still lead to an undo.
        CHECK(is_staged(pair.x));
        CHECK(pair.has_old(pair.x.live));
    }
    SECTION("for no other reason") {
        failure = EACCES;
        CHECK_FALSE(run_task(write_making_room(file, journal, disk)));
        CHECK(pair.has_new(place.data()));
    }
}
