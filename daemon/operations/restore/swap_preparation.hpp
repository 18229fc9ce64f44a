// Prepares restored data for the swap of postgres/datadir/swap.hpp. Every function blocks on the
// disk. `stopped` is the control data of the restored server after its shutdown.
#pragma once

#include <filesystem>
#include <vector>

#include "core/result.hpp"
#include "operations/restore/journal.hpp"
#include "postgres/format/controldata.hpp"

namespace repld {

// Chooses the paths of the swap. Errors: refused (the present data cannot be swapped), io.
[[nodiscard]] result<datadir_swap> plan_swap(const std::filesystem::path& own);
// The same for existing restored data, without its tablespaces.
[[nodiscard]] result<datadir_swap> plan_swap(const std::filesystem::path& own,
                                             const std::filesystem::path& restored);
// The same with the tablespaces that were staged in `spaces`.
[[nodiscard]] result<datadir_swap> plan_swap(const std::filesystem::path& own,
                                             const std::filesystem::path& restored,
                                             const std::vector<linked_dir>& spaces);

// Copies the WAL that the restored data needs to the disk of the cluster's pg_wal. Precondition: no
// server runs on the restored data. Errors: refused (no room, or WAL is missing), corrupt, io.
[[nodiscard]] result<void> carry_wal(const datadir_swap& x, const postgres::control_data& stopped);
// Only checks whether carry_wal() can succeed.
[[nodiscard]] result<void> check_wal(const datadir_swap& x, const postgres::control_data& stopped);
// Undoes any part of carry_wal(). Preconditions: no server runs on the restored data, and the swap
// has not begun or was rolled back. Errors: io.
[[nodiscard]] result<void> return_wal(const datadir_swap& x);

// Gives the restored data the configuration of the live data, and the timeline files that standbys
// and the archive need. Precondition: no server runs on either. Errors: io.
[[nodiscard]] result<void> adopt_configuration(const datadir_swap& x,
                                               const postgres::control_data& stopped);

}  // namespace repld
