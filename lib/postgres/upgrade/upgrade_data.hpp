// The files of a major upgrade: the place of the new data, and the steps that make either directory
// ready to serve. Every function blocks on the disk. Precondition of each function that moves or
// changes data: no server runs on them.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/types.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/upgrade/upgrade_wal.hpp"

namespace repld::postgres {

// A pg_hba.conf in the new data directory, for the servers that pg_upgrade starts.
inline constexpr const char* upgrade_hba = "repld-upgrade.hba";

// "<data_directory>.repld-upgrade", with symbolic links resolved. Precondition: the directory can
// be renamed (stays_in_place() says no).
[[nodiscard]] std::filesystem::path upgrade_place(const std::filesystem::path& data_directory);
// The place for the old data: "<data_directory>.repld-old-pg15", or with a number behind it.
[[nodiscard]] std::filesystem::path free_old_place(const std::filesystem::path& data_directory,
                                                   int version);

// The text of postmaster.opts, which pg_upgrade's own starts write over; empty: there is none.
[[nodiscard]] std::string start_options(const std::filesystem::path& data_directory);

// Copies the configuration to the new data directory, and with it everything else that is not
// PostgreSQL's own: certificates, user lists, scripts. Entries that are large or unreadable are not
// copied, and are added to `left_behind`. Errors: io.
[[nodiscard]] result<void> carry_configuration(const std::filesystem::path& old,
                                               const std::filesystem::path& place,
                                               std::vector<std::string>* left_behind = nullptr);

// Sends SIGKILL to all processes in the folder: a pg_upgrade that has outlived its daemon, and its
// servers. Returns their number; call it until there are none. Errors: io.
[[nodiscard]] result<std::size_t> kill_processes_in(const std::filesystem::path& folder);

// Moves the old data aside. Checks of this node's server then find none, while pg_upgrade starts
// and stops a server on the old data. Errors: io.
[[nodiscard]] result<void> set_old_data_aside(const std::filesystem::path& data_directory,
                                              const std::filesystem::path& old);
// Moves the old data back, so that their server can start. A second call does nothing.
// Precondition: no server has run on linked new data. Errors: io.
[[nodiscard]] result<void> return_old_data(const std::filesystem::path& data_directory,
                                           const std::filesystem::path& old,
                                           const std::string& options);

// Removes the new data beside `old`: their directory, their WAL elsewhere, and their folders in
// tablespaces. Errors: io.
[[nodiscard]] result<void> drop_new_data(const std::filesystem::path& old,
                                         const std::filesystem::path& place, int version);

// Call this after pg_upgrade and pg_resetwal. Writes the history files that standbys ask for and
// the mark of `owner`, with the new `system_identifier`. Removes pg_upgrade's files. Errors: io.
[[nodiscard]] result<void> make_new_data_ready(const std::filesystem::path& place,
                                               timeline_id timeline, const std::string& options,
                                               const mark_owner& owner);

// Moves the new data to `data_directory`. A second call does nothing, or goes on after an
// interruption. `wal`: of the old data, from before the upgrade. Errors: io.
[[nodiscard]] result<void> put_new_data_in_place(const std::filesystem::path& place,
                                                 const std::filesystem::path& old,
                                                 const std::filesystem::path& data_directory,
                                                 const wal_elsewhere& wal = {});

}  // namespace repld::postgres
