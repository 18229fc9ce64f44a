// Free space on the disks that a server writes to: those of its data directory, pg_wal and
// tablespaces. A disk that hangs blocks its thread, so these checks have a worker of their own.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "api/doctor.hpp"
#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"

namespace repld {

// With less free space a disk counts as nearly full.
inline constexpr std::uint64_t server_disk_bytes_least = 1024ULL * 1024 * 1024;

struct server_disk {
    std::string holds{};       // "the data directory", "pg_wal", "tablespace /mnt/fast"
    std::string tablespace{};  // its location, if the disk has neither data directory nor pg_wal
    bool has_wal = false;
    std::uint64_t free = 0;
    std::filesystem::path directory{};  // one that is on it
};

// Lists each disk once, and omits one that cannot be examined. Blocks on the disks.
[[nodiscard]] std::vector<server_disk> measure_server_disks(
    const std::filesystem::path& data_directory);

// The same on the thread of `worker`. Errors: timed_out.
[[nodiscard]] task<result<std::vector<server_disk>>> ask_for_server_disks(
    async::disk_worker& worker, std::filesystem::path data_directory, duration limit);

[[nodiscard]] api::tablespace_facts tablespaces_of(const result<std::vector<server_disk>>& disks);

// For `explain`: each disk that is nearly full, with the consequences for this node.
[[nodiscard]] std::vector<std::string> explain_full_disks(
    const result<std::vector<server_disk>>& disks, bool leads);

// "12 MB free".
[[nodiscard]] std::string describe_free_space(std::uint64_t bytes);

}  // namespace repld
