#include "storage/register_store.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <utility>

#include "storage/register_file.hpp"
#include "storage/register_reserve.hpp"

namespace repld::storage {

namespace fs = std::filesystem;

namespace {

constexpr const char* register_name = "register.json";
constexpr const char* new_name = "register.json.new";
constexpr const char* aside_name = "register.json.aside";
constexpr const char* marker_name = "initialized";
constexpr const char* lock_name = "lock";

constexpr std::string_view marker_text =
    "A register file was written in this directory. If register.json is gone, this node has lost "
    "what it\n"
    "promised and must not vote until it is re-admitted. Do not remove this file.\n";

error corrupt(const std::string& path, std::string why) {
    return {errc::corrupt, fmt::format(R"(cluster state file "{}" cannot be used)", path),
            std::move(why),
            "This node will not vote until the cluster has re-admitted it. Do not restore the file "
            "from a backup: the node could then vote twice in one election."};
}

// A crash can undo the creation of a directory until its parent is synced.
result<void> make_directory(const fs::path& path) {
    if (::mkdir(path.c_str(), 0700) != 0) {
        if (errno == EEXIST) return {};
        const int code = errno;
        auto failed = io_error("create state directory", path.string(), code);
        if (code == ENOENT || code == EACCES)
            failed.hint = "Create it with mode 0700, owned by the user that runs repld.";
        return failed;
    }
    const auto parent = path.has_parent_path() ? path.parent_path() : fs::path(".");
    const descriptor opened(::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!opened.valid()) return io_error("open", parent.string(), errno);
    return sync_directory(opened, parent.string());
}

// A daemon that was started as root once leaves such a directory.
error of_another_user(const std::string& path, uid_t owner) {
    return {errc::refused, fmt::format(R"(state directory "{}" is owned by another user)", path),
            fmt::format("Its owner is user ID {}, but repld is running as user ID {}.", owner,
                        ::geteuid()),
            "Run repld as the owner, or change the ownership of the directory with \"chown -R\"."};
}

// Another user with write access here could make this node forget a promise.
result<void> check_owner(const descriptor& directory, const std::string& path) {
    struct stat status {};
    if (::fstat(directory.get(), &status) != 0) return io_error("stat", path, errno);
    if (status.st_uid != ::geteuid()) return of_another_user(path, status.st_uid);
    // A mode bit that somebody has set must not cost a primary its lease.
    if ((status.st_mode & 0077) != 0 && ::fchmod(directory.get(), S_IRWXU) != 0)
        return io_error("set permissions 0700 on", path, errno);
    return {};
}

result<descriptor> take_lock(const descriptor& directory, const std::string& path) {
    descriptor lock(
        ::openat(directory.get(), lock_name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (!lock.valid()) {
        auto failed = io_error("open lock file", path, errno);
        failed.hint =
            "All files in the state directory must be owned by the user that runs repld; use "
            "\"chown -R\".";
        return failed;
    }
    if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK) return io_error("lock", path, errno);
        char pid[32] = {};
        const auto got = ::pread(lock.get(), pid, sizeof pid - 1, 0);
        const bool known = got > 0 && pid[0] >= '1' && pid[0] <= '9';
        return error{errc::refused, "the state directory is in use by another process",
                     fmt::format(R"("{}" is locked by {}.)", path,
                                 known ? fmt::format("the process with pid {}", std::atol(pid))
                                       : "a process that has not yet written its pid"),
                     "Run one repld per state directory; stop the other one first.",
                     error_kind::directory_locked};
    }
    // The pid is for people only: the lock itself counts, so a full disk does not matter here.
    const auto pid = std::to_string(::getpid()) + "\n";
    if (::ftruncate(lock.get(), 0) == 0) {
        [[maybe_unused]] const auto written = ::pwrite(lock.get(), pid.data(), pid.size(), 0);
    }
    return lock;
}

}  // namespace

register_store::register_store(fs::path path, descriptor directory, descriptor lock)
    : path_(std::move(path)), directory_(std::move(directory)), lock_(std::move(lock)) {}

std::string register_store::path_of(const char* name) const {
    return (path_ / name).string();
}

result<register_store> register_store::open(const fs::path& given) {
    // Without the slash at the end, which would make the directory its own parent.
    const auto path = given.has_filename() ? given : given.parent_path();
    if (auto made = make_directory(path); !made) return std::move(made).error();
    descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!directory.valid()) {
        const int code = errno;
        struct stat status {};
        if (code == EACCES && ::stat(path.c_str(), &status) == 0 && status.st_uid != ::geteuid())
            return of_another_user(path.string(), status.st_uid);
        return io_error("open state directory", path.string(), code);
    }
    if (auto checked = check_owner(directory, path.string()); !checked)
        return std::move(checked).error();
    auto lock = take_lock(directory, (path / lock_name).string());
    if (!lock) return std::move(lock).error();
    return register_store(path, std::move(directory), std::move(*lock));
}

result<bool> register_store::marked() const {
    struct stat status {};
    if (::fstatat(directory_.get(), marker_name, &status, AT_SYMLINK_NOFOLLOW) == 0) return true;
    if (errno == ENOENT) return false;
    return io_error("stat", path_of(marker_name), errno);
}

result<void> register_store::mark() {
    if (marked_) return {};
    if (auto known = marked(); !known) {
        return std::move(known).error();
    } else if (!*known) {
        const auto path = path_of(marker_name);
        if (auto written = write_new_file(directory_, marker_name, marker_text, path); !written)
            return written;
    }
    // Needed even if the marker was there already: a crash may have come before its directory entry
    // was synced.
    if (auto synced = sync_directory(directory_, path_.string()); !synced) return synced;
    marked_ = true;
    return {};
}

result<std::optional<std::string>> register_store::load() {
    writable_ = false;
    const auto path = path_of(register_name);
    struct stat status {};
    // A daemon that was started as root once has left this file; only the directory was given back
    // since.
    if (::faccessat(directory_.get(), register_name, R_OK, AT_EACCESS) != 0 && errno == EACCES &&
        ::fstatat(directory_.get(), register_name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
        status.st_uid != ::geteuid())
        return of_another_user(path_.string(), status.st_uid);
    auto content = read_file(directory_, register_name, file_size_max, path);
    if (!content)
        return corrupt(path, fmt::format("It could not be read: {}.", content.error().message));
    if (!*content) {
        auto known = marked();
        if (!known) return std::move(known).error();
        if (*known)
            return corrupt(
                path,
                fmt::format("The file is missing, but marker file \"{}\" shows that it existed.",
                            path_of(marker_name)));
        writable_ = true;
        return std::optional<std::string>();
    }
    auto payload = decode(**content);
    if (!payload) return corrupt(path, payload.error().detail);
    // A crash may have come between the first register file and the marker.
    if (auto made = mark(); !made) return std::move(made).error();
    writable_ = true;
    return std::optional<std::string>(std::move(*payload));
}

// Puts the complete new file under its name. The reserve is meant for a full disk. It may help with
// other errors too, and that is safe, since the content counts only when it is synced.
result<void> register_store::place(const std::string& content) {
    const auto path = path_of(new_name);
    auto written = write_new_file(directory_, new_name, content, path);
    if (!written) {
        const auto used = write_into_reserve(directory_, register_name, content);
        on_reserve_ = used == reserve_use::done;
        if (on_reserve_) return {};
        if (used == reserve_use::freed)
            written = write_new_file(directory_, new_name, content, path);
    }
    if (!written) return written;
    if (::renameat(directory_.get(), new_name, directory_.get(), register_name) != 0)
        return io_error("rename to register.json", path, errno);
    on_reserve_ = false;
    return {};
}

result<void> register_store::keep_reserve() {
    return storage::keep_reserve(directory_, path_of(reserve_name));
}

result<void> register_store::save(const std::string& payload) {
    if (!writable_)
        return error{errc::internal, "the cluster state was saved before it was loaded", "", ""};
    auto content = encode(payload);
    if (!content) return std::move(content).error();
    if (auto placed = place(*content); !placed) return placed;
    if (auto synced = sync_directory(directory_, path_.string()); !synced) return synced;
    // The marker is written after the first register file and before the first success. So nobody
    // relies on a file without a marker, and a crash in between does not look like a loss.
    return mark();
}

result<void> register_store::set_aside() {
    const auto path = path_of(register_name);
    const bool moved =
        ::renameat(directory_.get(), register_name, directory_.get(), aside_name) == 0;
    if (!moved && errno != ENOENT) return io_error("set aside", path, errno);
    if (auto synced = sync_directory(directory_, path_.string()); !synced) return synced;
    writable_ = true;
    return {};
}

result<std::optional<std::string>> peek_register(const fs::path& path) {
    const descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!directory.valid()) {
        if (errno == ENOENT) return std::optional<std::string>();
        return io_error("open state directory", path.string(), errno);
    }
    const auto file = (path / register_name).string();
    auto content = read_file(directory, register_name, file_size_max, file);
    if (!content) return std::move(content).error();
    if (*content) {
        auto payload = decode(**content);
        if (!payload) return corrupt(file, payload.error().detail);
        return std::optional<std::string>(std::move(*payload));
    }
    struct stat status {};
    if (::fstatat(directory.get(), marker_name, &status, AT_SYMLINK_NOFOLLOW) == 0)
        return corrupt(file, "The file is missing.");
    if (errno != ENOENT) return io_error("stat", (path / marker_name).string(), errno);
    return std::optional<std::string>();
}

}  // namespace repld::storage
