// The files of a major upgrade: where the new data is staged, and what it takes besides the swap
// (datadir/swap.hpp) to make either directory ready to serve. Every function blocks on the disk.
// Precondition of each function that moves or changes data: no server runs on it.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/types.hpp"
#include "postgres/datadir/swap.hpp"
#include "postgres/format/member_mark.hpp"

namespace repld::postgres {

// A pg_hba.conf in the new data directory, for the servers that pg_upgrade starts.
inline constexpr const char* upgrade_hba = "repld-upgrade.hba";

// "<data_directory>.repld-upgrade", with symbolic links resolved. Precondition: the directory can
// be renamed (stays_in_place() says no).
[[nodiscard]] std::filesystem::path upgrade_place(const std::filesystem::path& data_directory);
// The place for the old data: "<data_directory>.repld-old-pg15", or with a number behind it.
[[nodiscard]] std::filesystem::path free_old_place(const std::filesystem::path& data_directory,
                                                   int version);

// The same for a pg_wal that is a link. Errors: those of plan_linked_wal().
[[nodiscard]] result<std::optional<linked_dir>> plan_upgrade_wal(
    const std::filesystem::path& data_directory);
// Makes a relative link to pg_wal absolute, before the data directory moves. Errors: io.
[[nodiscard]] result<void> fix_wal_link(const std::filesystem::path& data_directory);

// The text of postmaster.opts, which pg_upgrade's own starts write over; empty: there is none.
[[nodiscard]] std::string start_options(const std::filesystem::path& data_directory);
// Does nothing if `options` is empty. Errors: io.
[[nodiscard]] result<void> write_start_options(const std::filesystem::path& data_directory,
                                               const std::string& options);

// Copies the configuration to the new data directory, and with it everything else that is not
// PostgreSQL's own: certificates, user lists, scripts. Entries that are large or unreadable are not
// copied, and are added to `left_behind`. Errors: io.
[[nodiscard]] result<void> carry_configuration(const std::filesystem::path& old,
                                               const std::filesystem::path& place,
                                               std::vector<std::string>* left_behind = nullptr);

// Sends SIGKILL to all processes in the directory: a pg_upgrade that has outlived its daemon, and
// its servers. Returns their number; call it until there are none. Errors: io.
[[nodiscard]] result<std::size_t> kill_processes_in(const std::filesystem::path& directory);

// The daemon then finds no server in the data directory, while pg_upgrade starts and stops one on
// the old data. Errors: io.
[[nodiscard]] result<void> set_old_data_aside(const datadir_swap& swap);
// Moves the old data back, so that its server can start. Idempotent; needs no free space.
// Precondition: the new data has never been installed. Errors: io.
[[nodiscard]] result<void> return_old_data(datadir_swap swap);

// Removes the new data beside `old`: their directory, their WAL elsewhere, and their subdirectories
// in tablespaces. Errors: io.
[[nodiscard]] result<void> drop_new_data(const std::filesystem::path& old,
                                         const std::filesystem::path& place, int version);

// Call this after pg_upgrade and pg_resetwal. Writes the history files that standbys ask for and
// the mark of `owner`, with the new `system_identifier`. Removes pg_upgrade's files. Errors: io.
[[nodiscard]] result<void> make_new_data_ready(const std::filesystem::path& place,
                                               timeline_id timeline, const std::string& options,
                                               const mark_owner& owner);

// Idempotent, and continues after a crash. Errors: io.
[[nodiscard]] result<void> install_new_data(const datadir_swap& swap);

}  // namespace repld::postgres
