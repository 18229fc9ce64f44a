// Exchanges the restored data with those of the cluster's server. If pg_wal or a tablespace has a
// disk of its own, it stays there. Every function blocks on the disk.
#pragma once

#include <filesystem>
#include <vector>

#include "core/result.hpp"
#include "operations/restore/restore_note.hpp"
#include "postgres/format/controldata.hpp"

namespace repld {

struct data_exchange {
    std::filesystem::path own{};       // the data directory of the cluster's server
    std::filesystem::path old_data{};  // the place for the cluster's old data
    std::filesystem::path restored{};
    std::vector<linked_folder> linked{};
};

// Plans the place of each folder. Errors: refused (the present data cannot be exchanged).
[[nodiscard]] result<data_exchange> plan_exchange(const std::filesystem::path& own);
// The same for restored data that are there. Their tablespaces are left out.
[[nodiscard]] result<data_exchange> plan_exchange(const std::filesystem::path& own,
                                                  const std::filesystem::path& restored);
// The same with tablespaces; `spaces`: where they were to grow.
[[nodiscard]] result<data_exchange> plan_exchange(const std::filesystem::path& own,
                                                  const std::filesystem::path& restored,
                                                  const std::vector<linked_folder>& spaces);

// Copies the WAL that the restored data need to the disk of the cluster's pg_wal. Precondition: no
// server runs on the restored data; the cluster's server may run. `stopped`: the control data of
// the restored server. Errors: refused (no room, or some of that WAL is gone), corrupt, io.
[[nodiscard]] result<void> carry_wal(const data_exchange& x, const postgres::control_data& stopped);
// Only checks whether carry_wal() can succeed. Same precondition and errors.
[[nodiscard]] result<void> check_wal(const data_exchange& x, const postgres::control_data& stopped);
// Undoes carry_wal(): the restored data have all their WAL beside them again, and its copy is
// removed. May be called again, also if nothing was carried. Preconditions: no server runs on the
// restored data, and is_exchanged() is false. Errors: io.
[[nodiscard]] result<void> return_wal(const data_exchange& x);

// --- no server runs on either from here on ----------------------------------------------------

// Gives the restored data the configuration of the present ones, and the timeline files that
// standbys and the archive need. Errors: io.
[[nodiscard]] result<void> make_own(const data_exchange& x, const postgres::control_data& stopped);

// The old data lie elsewhere, and may have to be taken back.
[[nodiscard]] bool is_exchanged(const data_exchange& x);
// The restored data do not lie in the place of the old ones, or no longer all of them.
[[nodiscard]] bool lies_beside(const data_exchange& x);
// Each may be called again after half of it was done. Errors: io (take_back: also where the disk of
// pg_wal or of a tablespace is not mounted; nothing was moved then).
[[nodiscard]] result<void> bring_in(const data_exchange& x);
[[nodiscard]] result<void> take_back(const data_exchange& x);

}  // namespace repld
