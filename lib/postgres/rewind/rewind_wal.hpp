// WAL files in a rewind: the divergent ones are kept for people, the common ones for the recovery
// that follows. Every function blocks on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/types.hpp"

namespace repld::postgres {

struct wal_fork {
    timeline_id timeline = 0;  // this server's own
    lsn fork{};
    std::uint64_t segment_size = 0;
};

// Copies the WAL of the own timeline from the fork's segment on, and that of later own timelines,
// to a new subdirectory of `directory`, and returns it; empty: there is no such WAL. Segments are
// sparse after the end of WAL. A copy from an earlier attempt is used again. If the WAL would take
// more than half of the free space there, it goes to "<data directory>.repld-divergent" instead.
// Errors: io; nothing is left behind then.
[[nodiscard]] result<std::filesystem::path> save_divergent_wal(
    const std::filesystem::path& data_directory, const wal_fork& where,
    const std::filesystem::path& directory);

// Removes the oldest copies beside `newest` until at most ten are left, which take at most 1 GB and
// at most a quarter of their file system. `newest` always stays. Returns the names of those
// removed.
std::vector<std::string> prune_divergent_wal(const std::filesystem::path& newest);

// The folder lies beside pg_wal on the same file system, so that hard links work, and outside the
// data directory, where pg_rewind would remove it.
[[nodiscard]] std::filesystem::path kept_wal_directory(const std::filesystem::path& data_directory);
// Links or copies every segment before the fork to that folder. Errors: io.
[[nodiscard]] result<void> keep_common_wal(const std::filesystem::path& data_directory,
                                           const wal_fork& where);
// Puts missing segments back. Removes the divergent segment at the fork if it is still the one in
// `aside`, since recovery would read beyond the fork in it. May be called again. Errors: io.
[[nodiscard]] result<void> put_back_common_wal(const std::filesystem::path& data_directory,
                                               const wal_fork& where,
                                               const std::filesystem::path& aside);
// Removes the folder with the kept WAL. Errors: io.
[[nodiscard]] result<void> drop_kept_wal(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
