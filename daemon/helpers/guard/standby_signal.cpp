#include "standby_signal.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "guard/names.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {
namespace {

bool there(int folder, const char* name) noexcept {
    struct stat s {};
    return ::fstatat(folder, name, &s, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(s.st_mode);
}

// An empty file needs no block of its own, only a place in its folder.
int make_empty(int folder, const char* name) noexcept {
    const platform::unique_fd fd(
        ::openat(folder, name, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR));
    if (!fd.valid()) return errno;
    // initdb --allow-group-access: users with read access to the folder make backups of it.
    struct stat s {};
    if (::fstat(folder, &s) == 0 && (s.st_mode & S_IRGRP) != 0)
        static_cast<void>(::fchmod(fd.get(), S_IRUSR | S_IWUSR | S_IRGRP));
    ::fsync(fd.get());
    return 0;
}

void sync_folder(int folder) noexcept {
    // The folder's own descriptor is for paths only and cannot be synced.
    const platform::unique_fd fd(::openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (fd.valid()) ::fsync(fd.get());
}

}  // namespace

bool standby_signal_there(int data_directory) noexcept {
    return there(data_directory, signal_name);
}

int put_standby_signal(int data_directory) noexcept {
    int failed = make_empty(data_directory, signal_name);
    if (failed != 0 && ::renameat(data_directory, spare_name, data_directory, signal_name) == 0)
        failed = 0;
    // An unfinished `pg_ctl promote` leaves this file, which would promote the server at its next
    // start.
    ::unlinkat(data_directory, "promote", 0);
    sync_folder(data_directory);
    if (standby_signal_there(data_directory)) return 0;
    return failed != 0 ? failed : ENOENT;
}

int put_spare(int data_directory) noexcept {
    if (there(data_directory, spare_name)) return 0;
    const int failed = make_empty(data_directory, spare_name);
    if (failed == 0) sync_folder(data_directory);
    return failed;
}

}  // namespace repld::guard
