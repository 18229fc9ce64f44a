#include "postgres/datadir/swap.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/datadir/layout.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// One directory and its replacement. Each of the four moves can be repeated after a crash.
struct exchange {
    fs::path live;
    fs::path old;  // empty: nothing is replaced
    fs::path staged;

    // `live` cannot be renamed, so its entries move.
    [[nodiscard]] bool by_entries() const { return platform::is_inside(old, live); }
    // While this file exists, nothing in `live` is old. Its name is part of the on-disk format.
    [[nodiscard]] fs::path emptied() const { return staged / "repld-restore.emptied"; }
};

// No server starts without global/pg_control. It leaves `live` first and enters it last, so that
// half a data directory is never taken for a server.
enum class control_file { first, last };

result<void> move_entries(const fs::path& from, const fs::path& to, control_file when) {
    auto entries = contents_of(from);
    if (!entries) return entries.error();
    if (entries->empty()) return {};
    std::stable_partition(entries->begin(), entries->end(), [when](const fs::path& entry) {
        return (entry.filename() == "global") == (when == control_file::first);
    });
    for (const fs::path& entry : *entries) {
        std::error_code failed;
        fs::rename(entry, to / entry.filename(), failed);
        if (failed) return platform::path_error("move file", entry, failed);
    }
    if (auto synced = platform::sync_directory(to); !synced) return synced;
    return platform::sync_directory(from);
}

result<void> create_like(const fs::path& directory, const fs::path& same_mode) {
    std::error_code failed;
    fs::create_directory(directory, same_mode, failed);
    if (failed) return platform::path_error("create directory", directory, failed);
    return {};
}

result<void> move_old_out(const exchange& x) {
    if (!x.by_entries()) return lies_there(x.old) ? result<void>() : rename_durably(x.live, x.old);
    if (lies_there(x.emptied())) return {};
    if (auto made = create_like(x.old, x.live); !made) return made;
    if (auto moved = move_entries(x.live, x.old, control_file::first); !moved) return moved;
    return platform::write_file_durably(x.emptied(), "", 0600);
}

// rename() replaces an empty directory and refuses any other, here and in move_old_back().
result<void> move_new_in(const exchange& x) {
    if (x.by_entries()) return move_entries(x.staged, x.live, control_file::last);
    if (!lies_there(x.staged) && lies_there(x.live)) return {};
    return rename_durably(x.staged, x.live);
}

result<void> move_new_out(const exchange& x) {
    if (!x.by_entries()) {
        const bool installed =
            (x.old.empty() || lies_there(x.old)) && lies_there(x.live) && !lies_there(x.staged);
        return installed ? rename_durably(x.live, x.staged) : result<void>();
    }
    if (!lies_there(x.emptied())) return {};
    if (auto moved = move_entries(x.live, x.staged, control_file::first); !moved) return moved;
    return platform::remove_file_durably(x.emptied());
}

result<void> move_old_back(const exchange& x) {
    if (!lies_there(x.old)) return {};
    if (!x.by_entries()) return rename_durably(x.old, x.live);
    if (auto moved = move_entries(x.old, x.live, control_file::last); !moved) return moved;
    std::error_code failed;
    fs::remove(x.old, failed);
    if (failed) return platform::path_error("remove directory", x.old, failed);
    return platform::sync_directory(x.live);
}

exchange old_data_of(const datadir_swap& swap) {
    return {swap.live, swap.old, swap.staged};
}

exchange new_data_of(const datadir_swap& swap) {
    return {swap.destination.empty() ? swap.live : swap.destination, swap.old, swap.staged};
}

// The directories to move for `parts`, which are the old or the new ones of `dir`.
std::vector<exchange> exchanges_of(const linked_dir& dir, const std::vector<fs::path>& parts) {
    if (dir.is_wal()) return {{dir.target, dir.old, dir.staged}};
    std::vector<exchange> all;
    for (const fs::path& part : parts) {
        const bool replaces = std::count(dir.old_parts.begin(), dir.old_parts.end(), part) > 0;
        all.push_back(
            {dir.target / part, replaces ? dir.old / part : fs::path(), dir.staged / part});
    }
    return all;
}

result<void> move_each(const std::vector<exchange>& all, result<void> (*move)(const exchange&)) {
    for (const exchange& x : all)
        if (auto moved = move(x); !moved) return moved;
    return {};
}

// The owner's text, unless it is relative and would lead elsewhere from the destination.
fs::path installed_link(const datadir_swap& swap, const linked_dir& dir) {
    const fs::path data = new_data_of(swap).live;
    if (data == swap.live) return dir.link;
    std::error_code failed;
    const fs::path reached =
        fs::weakly_canonical((data / dir.name).parent_path() / dir.link, failed);
    return !failed && reached == dir.target ? dir.link : dir.target;
}

result<void> repoint(const fs::path& link, const fs::path& target) {
    return lies_there(link) ? point_link(link, target) : result<void>();
}

// Also removes the temporary link of an interrupted point_link(), which PostgreSQL and the backup
// tools would take for a tablespace.
result<void> repoint_back(const fs::path& link, const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::remove(link.string() + ".repld-new", failed);
    return fs::read_symlink(link, failed) == from ? repoint(link, to) : result<void>();
}

// The old link is changed before the new files arrive: whoever removes the old data, following its
// links, must not remove them.
result<void> install_linked(const datadir_swap& swap, const linked_dir& dir) {
    if (!dir.old_parts.empty())
        if (auto made = create_like(dir.old, dir.staged); !made) return made;
    if (const auto leaving = exchanges_of(dir, dir.old_parts); !leaving.empty()) {
        if (auto moved = move_each(leaving, move_old_out); !moved) return moved;
        if (auto linked = repoint(swap.old / dir.name, dir.old); !linked) return linked;
    }
    const auto entering = exchanges_of(dir, dir.new_parts);
    if (entering.empty()) return {};
    if (auto moved = move_each(entering, move_new_in); !moved) return moved;
    return repoint(swap.staged / dir.name, installed_link(swap, dir));
}

result<void> roll_back_linked(const datadir_swap& swap, const linked_dir& dir) {
    auto done = move_each(exchanges_of(dir, dir.new_parts), move_new_out);
    // The link has one of the two texts of installed_link().
    if (done) done = repoint_back(swap.staged / dir.name, dir.link, dir.staged);
    if (done) done = repoint_back(swap.staged / dir.name, dir.target, dir.staged);
    if (done) done = move_each(exchanges_of(dir, dir.old_parts), move_old_back);
    if (!done) return done;
    std::error_code kept;
    if (!dir.old_parts.empty()) fs::remove(dir.old, kept);  // empty now
    // Earlier versions returned the data directory of an upgrade before its WAL.
    const fs::path& old_data = swap_has_begun(swap) ? swap.old : swap.live;
    return repoint_back(old_data / dir.name, dir.old, dir.link);
}

// Without its staging directory, nothing says whether the entries of `live` are old or new.
result<void> check_reversible(const exchange& x) {
    if (!x.by_entries() || lies_there(x.staged)) return {};
    const auto aside = contents_of(x.old);
    if (!aside) return aside.error();
    if (aside->empty()) return {};
    return error{errc::io, fmt::format(R"(cannot move "{}" back)", x.old.string()),
                 fmt::format(R"(The staging directory "{}" no longer exists.)", x.staged.string())};
}

// If a disk is not mounted after a reboot, it looks as if nothing had been moved there. The old
// data would come back without its files on that disk, and find the new ones later.
result<void> check_mounted(const linked_dir& dir, const exchange& x) {
    if (lies_there(x.old) || lies_there(x.staged)) return {};
    const auto present = contents_of(x.live);
    if (!present) return present.error();
    if (!present->empty()) return {};
    return error{
        errc::io, fmt::format(R"(directory "{}" is missing or empty)", x.live.string()),
        fmt::format(
            R"("{}" in the data directory points there. Its file system may not be mounted.)",
            dir.name.string())};
}

// Somebody has put other data in the live path since the old data left. The linked directories may
// be its own by now.
result<void> check_live_path_free(const datadir_swap& swap) {
    std::error_code failed;
    if (old_data_of(swap).by_entries() || !swap_has_begun(swap) || !lies_there(swap.live) ||
        fs::is_empty(swap.live, failed))
        return {};
    return platform::path_error("rename directory", swap.old,
                                std::make_error_code(std::errc::directory_not_empty));
}

error not_swapped(const datadir_swap& swap, std::string_view why) {
    return {errc::io, fmt::format(R"(the new data in "{}" is {})", swap.staged.string(), why)};
}

}  // namespace

result<std::optional<linked_dir>> plan_linked_wal(const fs::path& data_directory) {
    linked_dir wal;
    wal.name = "pg_wal";
    const fs::path link = data_directory / wal.name;
    std::error_code failed;
    if (!fs::is_symlink(link, failed)) {
        if (is_mount_point(link)) return error{errc::refused, "pg_wal is a mount point"};
        return std::optional<linked_dir>();
    }
    wal.link = fs::read_symlink(link, failed);
    if (!failed) wal.target = fs::canonical(link, failed);
    if (failed) return platform::path_error("follow link", link, failed);
    if (platform::is_inside(wal.target, real_directory(data_directory)))
        return error{errc::refused,
                     "pg_wal is a symbolic link to another directory inside the data directory"};
    wal.old = free_old_name(wal.target);
    return std::optional(std::move(wal));
}

bool swap_has_begun(const datadir_swap& swap) {
    return lies_there(swap.old);
}

bool is_staged(const datadir_swap& swap) {
    return lies_there(old_data_of(swap).by_entries() ? swap.staged / "global" : swap.staged);
}

result<void> set_old_aside(const datadir_swap& swap) {
    if (is_staged(swap)) return move_old_out(old_data_of(swap));
    return swap_has_begun(swap) ? result<void>() : not_swapped(swap, "missing");
}

result<void> install(const datadir_swap& swap) {
    if (auto aside = set_old_aside(swap); !aside) return aside;
    if (is_staged(swap))
        for (const linked_dir& dir : swap.linked)
            if (auto installed = install_linked(swap, dir); !installed) return installed;
    return move_new_in(new_data_of(swap));
}

result<void> roll_back(const datadir_swap& swap) {
    if (auto possible = check_reversible(old_data_of(swap)); !possible) return possible;
    for (const linked_dir& dir : swap.linked)
        for (const exchange& x : exchanges_of(dir, dir.old_parts)) {
            auto possible = check_reversible(x);
            if (possible && swap_has_begun(swap)) possible = check_mounted(dir, x);
            if (!possible) return possible;
        }
    if (auto moved = move_new_out(new_data_of(swap)); !moved) return moved;
    if (auto free = check_live_path_free(swap); !free) return free;
    for (const linked_dir& dir : swap.linked)
        if (auto back = roll_back_linked(swap, dir); !back) return back;
    return move_old_back(old_data_of(swap));
}

result<void> finish_swap(const datadir_swap& swap) {
    if (is_staged(swap)) return not_swapped(swap, "not installed");
    for (const linked_dir& dir : swap.linked)
        if (auto removed = remove_tree(dir.staged); !removed) return removed;
    return remove_tree(swap.staged);
}

}  // namespace repld::postgres
