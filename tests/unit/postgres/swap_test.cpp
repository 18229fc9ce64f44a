// The swap of a data directory, on real directories, killed before and after every rename.
#include "postgres/datadir/swap.hpp"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <functional>
#include <map>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/clone/clone_swap.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/datadir/layout.hpp"

namespace {

constexpr int crashed_status = 77;
int points_until_crash = -1;

void crash_point() {
    if (points_until_crash-- == 0) ::_exit(crashed_status);
}

}  // namespace

// These replace the C library's functions in this program.
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
extern "C" int rename(const char* from, const char* to) noexcept {
    crash_point();
    const int outcome = ::renameat(AT_FDCWD, from, AT_FDCWD, to);
    crash_point();
    return outcome;
}

// Only the process dies here, and thousands of real syncs would take minutes.
extern "C" int fsync(int /*descriptor*/) {
    return 0;
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

enum class data_layout { plain, mount_point, moves };
enum class wal_layout { inside, linked, mount_point };
enum class space_layout { none, same_version, other_version, only_new };

using action = std::function<result<void>(const datadir_swap&)>;
using file_map = std::map<std::string, std::string>;

void write(const fs::path& file, const std::string& text) {
    fs::create_directories(file.parent_path());
    std::ofstream(file) << text;
}

// The files that a server on `data` would use, through its links, with their content.
file_map files_of(const fs::path& data) {
    file_map found;
    for (const char* name :
         {"global/pg_control", "base/1", "only_old", "only_new", "pg_wal/1", "pg_wal/2", "pg_wal/3",
          "pg_tblspc/9/PG_15_1/1", "pg_tblspc/9/PG_17_1/1"})
        if (std::ifstream in{data / name}) in >> found[name];
    return found;
}

bool has_none(const fs::path& data, const std::string& text) {
    const file_map files = files_of(data);
    return std::none_of(files.begin(), files.end(), [&](auto& f) { return f.second == text; });
}

// False: it ran to its end before that point.
bool crashes_at(int point, const action& act, const datadir_swap& swap) {
    const pid_t child = ::fork();
    if (child == 0) {
        points_until_crash = point;
        ::_exit(act(swap) ? 0 : 1);
    }
    int status = 0;
    REQUIRE(::waitpid(child, &status, 0) == child);
    REQUIRE(WIFEXITED(status));
    REQUIRE(WEXITSTATUS(status) != 1);
    return WEXITSTATUS(status) == crashed_status;
}

struct host {
    testing::temporary_directory temporary{};
    fs::path root = fs::canonical(temporary.path());
    datadir_swap swap{};
    fs::path destination{};
    file_map old_files{};
    file_map new_files{};

    host(data_layout data, wal_layout wal, space_layout space) {
        destination = swap.live = root / "15/main";
        place(swap.live, data == data_layout::mount_point, swap.old, swap.staged);
        for (const char* name : {"global/pg_control", "base/1", "only_old"})
            write(swap.live / name, "old");
        for (const char* name : {"global/pg_control", "base/1", "only_new"})
            write(swap.staged / name, "new");
        if (data == data_layout::moves) {
            destination = swap.destination = root / "new/17/main";
            fs::create_directories(destination);
        }
        if (wal != wal_layout::inside) link_wal(wal == wal_layout::mount_point);
        for (const char* name : {"1", "2"}) write(swap.live / "pg_wal" / name, "old");
        for (const char* name : {"2", "3"}) write(swap.staged / "pg_wal" / name, "new");
        if (space != space_layout::none) link_tablespace(space);
        old_files = files_of(swap.live);
        new_files = files_of(swap.staged);
    }

    static void place(const fs::path& live, bool mount_point, fs::path& old, fs::path& staged) {
        old = mount_point ? live / "repld-old-1.DS_Store" : fs::path(live.string() + ".old");
        staged = mount_point ? live / "repld-clone" : fs::path(live.string() + ".repld-clone");
        fs::create_directories(mount_point ? live / "lost+found" : live);
        fs::create_directories(staged);
    }

    void link_wal(bool mount_point) {
        linked_dir dir{"pg_wal", "../../disk/wal", root / "disk/wal"};
        place(dir.target, mount_point, dir.old, dir.staged);
        fs::create_symlink(dir.link, swap.live / dir.name);
        fs::create_symlink(dir.staged, swap.staged / dir.name);
        swap.linked.push_back(dir);
    }

    void link_tablespace(space_layout space) {
        linked_dir dir{"pg_tblspc/9", root / "space", root / "space"};
        place(dir.target, true, dir.old, dir.staged);
        write(dir.target / "PG_13_1/1", "of another server");
        dir.new_parts = {space == space_layout::other_version ? "PG_17_1" : "PG_15_1"};
        write(dir.staged / dir.new_parts[0] / "1", "new");
        fs::create_directory(swap.staged / "pg_tblspc");
        fs::create_symlink(dir.staged, swap.staged / dir.name);
        if (space != space_layout::only_new) {
            dir.old_parts = {"PG_15_1"};
            write(dir.target / "PG_15_1/1", "old");
            fs::create_directory(swap.live / "pg_tblspc");
            fs::create_symlink(dir.link, swap.live / dir.name);
        }
        swap.linked.push_back(dir);
    }

    void check_invariants() const {
        for (const fs::path& data : {swap.live, destination})
            if (fs::exists(data / "global/pg_control"))
                REQUIRE((files_of(data) == old_files || files_of(data) == new_files));
        REQUIRE(has_none(swap.old, "new"));
        REQUIRE(has_none(swap.staged, "old"));
        REQUIRE(fs::exists(root / "space/PG_13_1/1") == fs::exists(root / "space"));
    }

    void check_installs() const {
        for (int times = 0; times < 2; ++times) {
            REQUIRE(install(swap));
            REQUIRE(files_of(destination) == new_files);
            REQUIRE(files_of(swap.old) == old_files);
            REQUIRE_FALSE(is_staged(swap));
        }
        if (destination != swap.live) return;
        for (const linked_dir& dir : swap.linked)
            REQUIRE(fs::read_symlink(destination / dir.name) == dir.link);
    }

    void check_rolls_back() const {
        for (int times = 0; times < 2; ++times) {
            REQUIRE(roll_back(swap));
            REQUIRE(files_of(swap.live) == old_files);
            REQUIRE(files_of(swap.staged) == new_files);
            REQUIRE_FALSE(swap_has_begun(swap));
        }
        for (const linked_dir& dir : swap.linked) {
            REQUIRE_FALSE(lies_there(dir.old));
            REQUIRE_FALSE(lies_there(swap.live / (dir.name.string() + ".repld-new")));
            if (dir.is_wal()) REQUIRE(fs::read_symlink(swap.live / dir.name) == dir.link);
        }
    }
};

}  // namespace

TEST_CASE("a swap that is killed at any rename, in either direction, can be finished or undone") {
    const auto data = GENERATE(data_layout::plain, data_layout::mount_point, data_layout::moves);
    const auto wal = GENERATE(wal_layout::inside, wal_layout::linked, wal_layout::mount_point);
    const auto space = GENERATE(space_layout::none, space_layout::same_version,
                                space_layout::other_version, space_layout::only_new);
    const bool killed_forward = GENERATE(true, false);
    const bool ends_forward = GENERATE(true, false);
    const host h(data, wal, space);
    int point = 0;
    for (bool crashed = true; crashed; ++point) {
        CAPTURE(data, wal, space, killed_forward, ends_forward, point);
        REQUIRE((killed_forward ? roll_back : install)(h.swap));
        crashed = crashes_at(point, killed_forward ? install : roll_back, h.swap);
        h.check_invariants();
        if (ends_forward)
            h.check_installs();
        else
            h.check_rolls_back();
    }
    CHECK(point > 4);  // at least two renames were seen
}

TEST_CASE("the rollback of a half-done swap can itself be killed at any rename") {
    const bool mounts = GENERATE(false, true);
    const host h(mounts ? data_layout::mount_point : data_layout::plain,
                 mounts ? wal_layout::mount_point : wal_layout::linked, space_layout::same_version);
    // The odd points are those after a rename.
    for (int first = 1; crashes_at(first, install, h.swap); first += 2) {
        for (int second = 1; crashes_at(second, roll_back, h.swap); second += 2) {
            CAPTURE(mounts, first, second);
            h.check_invariants();
            h.check_rolls_back();
            REQUIRE(crashes_at(first, install, h.swap));
        }
        h.check_rolls_back();
    }
}

TEST_CASE("an upgrade of an earlier version returned the data directory before its WAL") {
    const auto wal = GENERATE(wal_layout::linked, wal_layout::mount_point);
    const host h(data_layout::plain, wal, space_layout::none);
    for (int point = 2; crashes_at(point, install, h.swap) && is_staged(h.swap); ++point) {
        CAPTURE(wal, point);
        fs::rename(h.swap.old, h.swap.live);
        h.check_rolls_back();
    }
}

TEST_CASE("a swap moves nothing without the new data") {
    const host h(GENERATE(data_layout::plain, data_layout::mount_point), wal_layout::linked,
                 space_layout::none);
    fs::remove_all(h.swap.staged);
    CHECK_FALSE(install(h.swap));
    CHECK(files_of(h.swap.live) == h.old_files);
}

TEST_CASE("data that was only set aside comes back without the staged data") {
    const host h(data_layout::moves, GENERATE(wal_layout::linked, wal_layout::mount_point),
                 space_layout::none);
    REQUIRE(set_old_aside(h.swap));
    CHECK(files_of(h.swap.old) == h.old_files);
    fs::remove_all(h.swap.staged);
    fs::remove_all(h.swap.linked[0].staged);
    REQUIRE(roll_back(h.swap));
    CHECK(files_of(h.swap.live) == h.old_files);
}

TEST_CASE("a swap does not replace a directory that has appeared in the live path") {
    const host h(data_layout::plain, wal_layout::inside, space_layout::none);
    REQUIRE(set_old_aside(h.swap));
    write(h.swap.live / "base/1", "foreign");
    CHECK_FALSE(install(h.swap));
    CHECK_FALSE(roll_back(h.swap));
    CHECK(files_of(h.swap.live) == file_map{{"base/1", "foreign"}});
}

TEST_CASE("a rollback leaves the WAL alone if other data has appeared in the live path") {
    const host h(data_layout::plain, wal_layout::linked, space_layout::none);
    REQUIRE(crashes_at(7, install, h.swap));  // the new WAL has arrived
    write(h.swap.live / "base/1", "foreign");
    CHECK_FALSE(roll_back(h.swap));
    CHECK(fs::exists(h.swap.linked[0].target / "3"));
}

TEST_CASE("a swap is not rolled back while one of its disks is not mounted") {
    const host h(data_layout::plain, wal_layout::linked, space_layout::same_version);
    const fs::path disk = h.root / GENERATE("disk", "space");
    REQUIRE(install(h.swap));
    fs::rename(disk, h.root / "unmounted");
    CHECK_FALSE(roll_back(h.swap));
    fs::rename(h.root / "unmounted", disk);
    CHECK(files_of(h.swap.live) == h.new_files);
    h.check_rolls_back();
}

TEST_CASE("a finished swap of mount points stays finished") {
    const host h(data_layout::mount_point, wal_layout::mount_point, space_layout::same_version);
    CHECK_FALSE(finish_swap(h.swap));
    h.check_installs();
    REQUIRE(finish_swap(h.swap));
    for (const linked_dir& dir : h.swap.linked) CHECK_FALSE(lies_there(dir.staged));
    CHECK_FALSE(lies_there(h.swap.staged));
    CHECK(fs::exists(h.swap.live / "lost+found"));
    CHECK_FALSE(roll_back(h.swap));
    h.check_installs();
}

TEST_CASE("the next daemon undoes or finishes the swap of a clone that was killed at any rename") {
    const bool shares_files = GENERATE(false, true);
    const auto wal = GENERATE(wal_layout::inside, wal_layout::linked);
    const action run = [&](const datadir_swap& swap) {
        return run_clone_swap({swap, shares_files});
    };
    int undone = 0;
    int finished = 0;
    for (int point = 0;; ++point) {
        CAPTURE(shares_files, wal, point);
        const host h(data_layout::plain, wal, space_layout::other_version);
        if (!crashes_at(point, run, h.swap)) break;
        const bool installed = files_of(h.swap.live) == h.new_files;
        REQUIRE(sweep_clone_place(h.swap.live));
        REQUIRE(files_of(h.swap.live) == (installed ? h.new_files : h.old_files));
        REQUIRE(fs::exists(h.swap.old / "global/pg_control") == (installed && !shares_files));
        REQUIRE_FALSE(lies_there(h.swap.staged));
        REQUIRE_FALSE(lies_there(h.swap.staged.string() + "-swap"));
        for (const linked_dir& dir : h.swap.linked) REQUIRE_FALSE(lies_there(dir.staged));
        ++(installed ? finished : undone);
    }
    CHECK(undone > 0);
    CHECK(finished > 0);
}

TEST_CASE("a clone whose swap fails gives the old data back, with its control file") {
    const host h(data_layout::plain, wal_layout::linked, space_layout::same_version);
    fs::remove_all(h.swap.linked.back().staged / "PG_15_1");
    CHECK_FALSE(run_clone_swap({h.swap, true}));
    CHECK(files_of(h.swap.live) == h.old_files);
}

TEST_CASE("a server that an operator has put in place after a killed clone keeps its files") {
    const host h(data_layout::plain, wal_layout::linked, space_layout::none);
    const action run = [](const datadir_swap& swap) { return run_clone_swap({swap, false}); };
    REQUIRE(crashes_at(9, run, h.swap));  // the new WAL has arrived
    REQUIRE_FALSE(lies_there(h.swap.linked[0].staged));
    write(h.swap.live / "global/pg_control", "operator");
    fs::create_symlink(h.swap.linked[0].target, h.swap.live / "pg_wal");
    write(h.swap.live / "pg_wal/2", "operator");
    const file_map before = files_of(h.swap.live);
    REQUIRE(sweep_clone_place(h.swap.live));
    CHECK(files_of(h.swap.live) == before);
}

TEST_CASE("nothing of a clone is removed while its journal cannot be read") {
    const host h(data_layout::plain, wal_layout::inside, space_layout::none);
    write(h.swap.staged.string() + "-swap", "1 0 \"/cut short");
    const auto swept = sweep_clone_place(h.swap.live);
    REQUIRE_FALSE(swept);
    CHECK(swept.error().hint.find("main.repld-clone-swap") != std::string::npos);
    CHECK(files_of(h.swap.staged) == h.new_files);
}

TEST_CASE("a killed clone inside a directory that cannot be renamed is undone or finished") {
    constexpr uid_t nobody = 65534;
    // Root may write to every directory. Both actions run in a child.
    const auto unprivileged = [](const action& act) -> action {
        return [act](const datadir_swap& swap) {
            if (::geteuid() == 0 && ::setuid(nobody) != 0) ::_exit(1);
            return act(swap);
        };
    };
    const action run = unprivileged([](const datadir_swap& s) {
        return run_clone_swap({s, true});
    });
    const action sweep =
        unprivileged([](const datadir_swap& s) { return sweep_clone_place(s.live); });
    bool crashed = true;
    for (int point = 0; crashed; ++point) {
        CAPTURE(point);
        const host h(data_layout::mount_point, wal_layout::inside, space_layout::same_version);
        if (::geteuid() == 0) {
            REQUIRE(::chown(h.root.c_str(), nobody, nobody) == 0);
            for (const auto& entry : fs::recursive_directory_iterator(h.root))
                REQUIRE(::lchown(entry.path().c_str(), nobody, nobody) == 0);
        }
        fs::permissions(h.swap.live.parent_path(), fs::perms::owner_read | fs::perms::owner_exec);
        crashed = crashes_at(point, run, h.swap);
        const bool installed = files_of(h.swap.live) == h.new_files;
        crashes_at(-1, sweep, h.swap);
        fs::permissions(h.swap.live.parent_path(), fs::perms::owner_all);
        REQUIRE(files_of(h.swap.live) == (installed ? h.new_files : h.old_files));
        REQUIRE(lies_there(h.swap.old) == installed);
        REQUIRE_FALSE(lies_there(h.swap.staged));
        REQUIRE_FALSE(lies_there(h.swap.staged.string() + "-swap"));
    }
}
