#include "postgres/datadir/clone_place.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <system_error>
#include <utility>
#include <vector>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/datadir/clone_tablespaces.hpp"
#include "postgres/datadir/clone_wal.hpp"
#include "postgres/datadir/foreign_folders.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/server/postmaster.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t note_bytes_max = 64 * 1024;
constexpr const char* copy_inside = "repld-clone";
constexpr int links_max = 40;

fs::path without_last_slash(const fs::path& path) {
    return path.has_filename() ? path : path.parent_path();
}

// Refuses a link to a disk that is not mounted: a copy would fill the disk below the mount point.
// Such a mount point is empty or missing. A folder that was set aside leaves other folders beside
// it, and a new disk may be empty.
result<void> check_link(const fs::path& data_directory) {
    std::error_code failed;
    if (!fs::is_symlink(without_last_slash(data_directory), failed)) return {};
    const fs::path real = real_directory(data_directory);
    const fs::path around = real.parent_path();
    if (fs::exists(real, failed) || is_mount_point(around) ||
        (fs::exists(around, failed) && !fs::is_empty(around, failed)))
        return {};
    return error{errc::refused, "the data directory is a link to a folder that is not there",
                 "\"" + data_directory.string() + "\" leads to \"" + real.string() +
                     "\", and nothing lies around that.",
                 "Mount its disk, or make the folder."};
}

fs::path free_name(const fs::path& folder, bool inside) {
    if (inside) return free_name_inside(folder);
    for (int n = 1;; ++n) {
        fs::path path = folder;
        path += "." + std::string(old_prefix) + std::to_string(n);
        if (!lies_there(path) || n == 100000) return path;
    }
}

// A folder of a clone or a restore, from this host or from the source of a copy.
bool is_foreign_copy(const std::string& name) {
    return name.starts_with(copy_inside) || name.starts_with(old_prefix) ||
           name.starts_with(restore_prefix);
}

// Files that belong to the file system, to a clone or to a restore.
bool belongs_to_place(const std::string& name) {
    return name == "lost+found" || name == ".snapshot" || name == ".zfs" || is_foreign_copy(name);
}

using file_list = std::vector<fs::path>;

// The note lies beside the place: a restore command needs a folder that is empty or has only its
// own files.
fs::path note_of(const fs::path& place) {
    fs::path note = place;
    note += "-by";
    return note;
}

// A program that a daemon started may outlive the daemon, for a moment or for as long as it works.
result<void> nobody_works_in(const fs::path& place) {
    const auto working = all_server_processes(place);
    if (!working) return working.error();
    if (working->empty()) return {};
    return error{errc::refused, "an earlier clone still works in \"" + place.string() + "\"",
                 "Process " + std::to_string(working->front().pid) + " (" + working->front().comm +
                     ") has it as its working directory.",
                 "Wait for its end, or end it."};
}

// `old`: the new name of the present folder; empty: nothing is in it.
result<void> exchange_names(const fs::path& folder, const fs::path& grown, const fs::path& old,
                            const aside_note& note) {
    std::error_code failed;
    if (old.empty())
        fs::remove(folder, failed);
    else
        fs::rename(folder, old, failed);
    if (failed) return platform::path_error("set aside directory", folder, failed);
    result<void> done;
    if (!old.empty() && note) done = note(old);
    if (done) fs::rename(grown, folder, failed);
    if (failed) done = platform::path_error("rename directory", grown, failed);
    if (done || old.empty()) return done;
    error e = done.error();
    fs::rename(old, folder, failed);
    if (failed) e.detail += " The old directory is \"" + old.string() + "\" now.";
    if (!failed && note)
        if (auto noted = note(folder); !noted) e.detail += " Then: " + noted.error().message + ".";
    return e;
}

result<void> exchange_contents(const fs::path& folder, const fs::path& grown, const fs::path& old,
                               const aside_note& note) {
    auto before = contents_of(folder);
    if (!before) return before.error();
    auto comes = contents_of(grown);
    if (!comes) return comes.error();
    std::error_code failed;
    if (!old.empty()) fs::create_directory(old, folder, failed);  // with the same mode
    if (failed) return platform::path_error("create directory", old, failed);
    result<void> moved;
    if (!old.empty()) moved = move_files(std::move(*before), old, control_moves::first);
    if (moved && !old.empty() && note) moved = note(old);
    if (moved) moved = move_files(std::move(*comes), folder, control_moves::last);
    if (!moved) {
        error e = moved.error();
        e.detail += " The old files are in \"" + old.string() + "\", the new ones in \"" +
                    folder.string() + "\" and \"" + grown.string() + "\".";
        return e;
    }
    fs::remove_all(grown, failed);
    return {};
}

}  // namespace

fs::path real_directory(const fs::path& data_directory) {
    std::error_code failed;
    fs::path path = without_last_slash(data_directory);
    // weakly_canonical() stops at a link whose folder is not there.
    for (int n = 0; n < links_max && fs::is_symlink(path, failed); ++n)
        path = without_last_slash(path.parent_path() / fs::read_symlink(path, failed));
    const fs::path real = fs::weakly_canonical(path, failed);
    return failed ? path : real;
}

result<std::vector<fs::path>> contents_of(const fs::path& folder) {
    file_list found;
    std::error_code failed;
    if (!fs::exists(folder, failed) && !failed) return found;
    fs::directory_iterator it(folder, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        if (!belongs_to_place(it->path().filename().string())) found.push_back(it->path());
    if (failed) return platform::path_error("read directory", folder, failed);
    return found;
}

bool lies_there(const fs::path& path) {
    std::error_code failed;
    return fs::exists(fs::symlink_status(path, failed));
}

result<void> move_files(std::vector<fs::path> files, const fs::path& to, control_moves when) {
    if (files.empty()) return {};
    const auto holds_control = [](const fs::path& file) { return file.filename() == "global"; };
    if (when == control_moves::first)
        std::stable_partition(files.begin(), files.end(), holds_control);
    else
        std::stable_partition(files.begin(), files.end(), std::not_fn(holds_control));
    std::error_code failed;
    for (const fs::path& file : files) {
        fs::rename(file, to / file.filename(), failed);
        if (failed) return platform::path_error("move file", file, failed);
    }
    if (auto synced = platform::sync_directory(to); !synced) return synced;
    return platform::sync_directory(files.front().parent_path());
}

fs::path free_old_name(const fs::path& folder) {
    return free_name(folder, stays_in_place(folder));
}

bool is_mount_point(const fs::path& data_directory) {
    const fs::path path = real_directory(data_directory);
    struct stat own {
    }, parent{};
    return ::stat(path.c_str(), &own) == 0 && ::stat(path.parent_path().c_str(), &parent) == 0 &&
           own.st_dev != parent.st_dev;
}

bool stays_in_place(const fs::path& folder) {
    const bool may_not = ::access(folder.parent_path().c_str(), W_OK) != 0 && errno != ENOENT;
    return may_not || is_mount_point(folder);
}

fs::path growing_place(const fs::path& folder) {
    if (stays_in_place(folder)) return folder / copy_inside;
    return fs::path(folder.string() + "." + copy_inside);
}

fs::path clone_place(const fs::path& data_directory) {
    return growing_place(real_directory(data_directory));
}

result<bool> is_vacant(const fs::path& data_directory) {
    if (auto leads = check_link(data_directory); !leads) return std::move(leads).error();
    const auto files = contents_of(data_directory);
    if (!files) return files.error();
    std::error_code failed;
    return std::all_of(files->begin(), files->end(), [&](const fs::path& file) {
        return file.filename() == "pg_wal" && fs::is_symlink(file, failed);
    });
}

result<fs::path> exchange_folders(const fs::path& folder, const fs::path& grown,
                                  const aside_note& note) {
    const auto before = contents_of(folder);
    if (!before) return before.error();
    const bool inside = grown.parent_path() == folder;
    std::error_code failed;
    const bool nothing =
        inside ? before->empty() : !fs::exists(folder, failed) || fs::is_empty(folder, failed);
    const fs::path old = nothing ? fs::path() : free_name(folder, inside);
    const auto done = inside ? exchange_contents(folder, grown, old, note)
                             : exchange_names(folder, grown, old, note);
    if (!done) return done.error();
    if (auto synced = platform::sync_directory(folder.parent_path()); !synced)
        return std::move(synced).error();
    return old;
}

result<void> clear_clone_place(const fs::path& data_directory) {
    const fs::path place = clone_place(data_directory);
    std::error_code failed;
    if (fs::exists(note_of(place), failed))
        if (auto gone = platform::remove_file_durably(note_of(place)); !gone) return gone;
    if (!lies_there(place)) return remove_half_wal(data_directory);
    if (auto idle = nobody_works_in(place); !idle) return idle;
    if (auto gone = remove_half_tablespaces(place); !gone) return gone;
    if (auto gone = remove_half_wal(data_directory); !gone) return gone;
    fs::remove_all(place, failed);
    if (failed) return platform::path_error("remove directory", place, failed);
    return platform::sync_directory(place.parent_path());
}

result<void> sweep_clone_place(const fs::path& data_directory) {
    std::error_code failed;
    if (fs::exists(note_of(clone_place(data_directory)), failed)) return {};
    return clear_clone_place(data_directory);
}

result<void> make_clone_place(const fs::path& data_directory, const std::string& command) {
    if (auto leads = check_link(data_directory); !leads) return leads;
    const fs::path place = clone_place(data_directory);
    std::error_code failed;
    const auto before = platform::read_file(note_of(place), note_bytes_max);
    if (!command.empty() && before && *before == command && fs::exists(place, failed))
        return nobody_works_in(place);
    if (auto cleared = clear_clone_place(data_directory); !cleared) return cleared;
    fs::create_directories(place, failed);
    if (!failed) fs::permissions(place, fs::perms::owner_all, failed);
    if (failed) return platform::path_error("create directory", place, failed);
    if (command.empty()) return {};
    return platform::write_file_durably(note_of(place), command, S_IRUSR | S_IWUSR);
}

result<void> forget_foreign_copies(const fs::path& copy) {
    std::error_code failed;
    file_list found;
    fs::directory_iterator it(copy, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        if (is_foreign_copy(it->path().filename().string())) found.push_back(it->path());
    for (const fs::path& path : found)
        if (!failed) fs::remove_all(path, failed);
    if (failed) return platform::path_error("remove old copies in", copy, failed);
    return {};
}

result<fs::path> put_clone_in_place(const fs::path& data_directory, const aside_note& note) {
    const fs::path data = real_directory(data_directory);
    const fs::path place = clone_place(data_directory);
    const auto vacant = is_vacant(data);
    if (!vacant) return vacant.error();
    std::error_code failed;
    // A link that was made for the first clone. The copy has it too.
    if (*vacant) fs::remove(data / "pg_wal", failed);
    const mode_t mode = mode_of_copy(place, data);
    auto old = exchange_folders(data, place, note);
    if (!old) return old;
    fs::remove(note_of(place), failed);
    // A folder that stays in its place was made by hand, and PostgreSQL accepts only two modes.
    if (::chmod(data.c_str(), mode) != 0)
        return platform::os_error("could not set permissions of \"" + data.string() + "\"", errno);
    return old;
}

}  // namespace repld::postgres
