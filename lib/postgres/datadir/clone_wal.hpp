// pg_wal of a copy. If the replaced data directory has it elsewhere, as a link (initdb --waldir),
// it stays there: the copy's WAL grows beside that folder and then takes its place. Every function
// blocks on the disk.
#pragma once

#include <filesystem>

#include "core/result.hpp"

namespace repld::postgres {

// The folder in which the copy's WAL grows; empty: the copy itself.
[[nodiscard]] std::filesystem::path growing_wal(const std::filesystem::path& data_directory);

// Call this after a restore command, which may have made pg_wal a folder of the copy. `to`:
// growing_wal(). Errors: io.
[[nodiscard]] result<void> move_wal_out(const std::filesystem::path& copy,
                                        const std::filesystem::path& to);

// Call this after a copy was given up. Errors: io.
[[nodiscard]] result<void> remove_half_wal(const std::filesystem::path& data_directory);

// Precondition: no server runs on the data directory. The old one stays complete. Errors: io.
[[nodiscard]] result<void> exchange_wal(const std::filesystem::path& data_directory,
                                        const std::filesystem::path& copy);

}  // namespace repld::postgres
