// The folder where a clone grows, and the moves into its place. Every function blocks on the disk.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

// Resolves symbolic links, also a link to a folder that is missing because it was set aside or its
// disk is not mounted.
[[nodiscard]] std::filesystem::path real_directory(const std::filesystem::path& data_directory);

// "<data_directory>.repld-clone", with symbolic links resolved, or "<data_directory>/repld-clone"
// if the data directory cannot be renamed. pg_basebackup writes here.
[[nodiscard]] std::filesystem::path clone_place(const std::filesystem::path& data_directory);

[[nodiscard]] bool is_mount_point(const std::filesystem::path& data_directory);

// True if the folder cannot be renamed: it is a mount point, or this user may not write to its
// parent.
[[nodiscard]] bool stays_in_place(const std::filesystem::path& folder);

// The same place for any folder.
[[nodiscard]] std::filesystem::path growing_place(const std::filesystem::path& folder);

// True if there is no server in it. It is missing, or holds at most files of its file system
// (lost+found) and a link pg_wal, which was made beforehand to keep the WAL of the clone elsewhere.
// Errors: refused (it is a link to a disk that is not mounted), io.
[[nodiscard]] result<bool> is_vacant(const std::filesystem::path& data_directory);

// All entries, except those of the file system (lost+found), a clone or a restore. Errors: io.
[[nodiscard]] result<std::vector<std::filesystem::path>> contents_of(
    const std::filesystem::path& folder);

// Also true of a link that leads nowhere.
[[nodiscard]] bool lies_there(const std::filesystem::path& path);

// No server starts without its control file. That leaves a folder first and comes into one last, so
// that half of a server's files are never taken for a server.
enum class control_moves { first, last };
// Moves files of one folder, as contents_of() lists them, to another folder on the same disk.
// Errors: io.
[[nodiscard]] result<void> move_files(std::vector<std::filesystem::path> files,
                                      const std::filesystem::path& to, control_moves when);

// A free name for setting the folder's present content aside, on the same disk; see
// exchange_folders().
[[nodiscard]] std::filesystem::path free_old_name(const std::filesystem::path& folder);

// The folder and the copy in growing_place() change places, by renaming, or file by file if the
// folder cannot be renamed. The old content goes to "<folder>.repld-old-<n>" or
// "<folder>/repld-old-<n>.DS_Store" (foreign_folders.hpp). `note` is told that name before the new
// content arrives, and `folder` if the old content has gone back there. Returns that name; empty:
// there was no old content. Errors: io; the text says which files are where.
using aside_note = std::function<result<void>(const std::filesystem::path& old)>;
[[nodiscard]] result<std::filesystem::path> exchange_folders(const std::filesystem::path& folder,
                                                             const std::filesystem::path& grown,
                                                             const aside_note& note);

// Creates the place, empty and with mode 0700. If an interrupted `command` has left files there and
// the same command runs again, they stay. Errors: refused (a process still works in the place, or
// the data directory is a link to a disk that is not mounted), io.
[[nodiscard]] result<void> make_clone_place(const std::filesystem::path& data_directory,
                                            const std::string& command);

// Removes everything that a clone has left, finished or half. A missing place is success. Errors:
// refused (a process still works there), io.
[[nodiscard]] result<void> clear_clone_place(const std::filesystem::path& data_directory);

// The same after the end of a daemon that was cloning, but the files that a command has restored
// stay for its next attempt.
[[nodiscard]] result<void> sweep_clone_place(const std::filesystem::path& data_directory);

// Removes the leftovers of clones that the source had in its data directory, a mount point. Errors:
// io.
[[nodiscard]] result<void> forget_foreign_copies(const std::filesystem::path& copy);

// The finished clone and the data directory change places. `note`, returns and errors as in
// exchange_folders(), with real_directory().
[[nodiscard]] result<std::filesystem::path> put_clone_in_place(
    const std::filesystem::path& data_directory, const aside_note& note);

}  // namespace repld::postgres
