#include "server/inspect/server_disks.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <map>
#include <optional>
#include <system_error>
#include <utility>

namespace repld {

namespace fs = std::filesystem;

namespace {

std::optional<dev_t> device_of(const fs::path& directory) {
    struct stat info {};
    if (::stat(directory.c_str(), &info) != 0) return std::nullopt;
    return info.st_dev;
}

// Not every tablespace is behind a link: some lie in the data directory, perhaps as a mount point.
void add_tablespaces(const fs::path& data_directory, std::vector<server_disk>& places) {
    std::error_code failed;
    for (fs::directory_iterator it(data_directory / "pg_tblspc", failed), end; !failed && it != end;
         it.increment(failed)) {
        std::error_code no_link;
        const fs::path target = fs::read_symlink(it->path(), no_link);
        const std::string directory = no_link ? it->path().string() : target.string();
        places.push_back(
            {.holds = "tablespace " + directory, .tablespace = directory, .directory = it->path()});
    }
}

}  // namespace

std::vector<server_disk> measure_server_disks(const fs::path& data_directory) {
    std::vector<server_disk> places = {
        {.holds = "the data directory", .directory = data_directory},
        {.holds = "pg_wal", .has_wal = true, .directory = data_directory / "pg_wal"}};
    add_tablespaces(data_directory, places);
    std::map<dev_t, std::size_t> seen;
    std::vector<server_disk> disks;
    for (server_disk& disk : places) {
        std::error_code failed;
        const auto device = device_of(disk.directory);
        const auto space = fs::space(disk.directory, failed);
        if (!device || failed) continue;
        const auto [at, is_new] = seen.emplace(*device, disks.size());
        if (!is_new) {
            disks[at->second].has_wal = disks[at->second].has_wal || disk.has_wal;
            continue;
        }
        disk.free = space.available;
        disks.push_back(std::move(disk));
    }
    return disks;
}

task<result<std::vector<server_disk>>> ask_for_server_disks(async::disk_worker& worker,
                                                            fs::path data_directory,
                                                            duration limit) {
    const auto measure = [](const fs::path& data) {
        return result<std::vector<server_disk>>(measure_server_disks(data));
    };
    return worker.run(async::job(measure, std::move(data_directory)), limit);
}

api::tablespace_facts tablespaces_of(const result<std::vector<server_disk>>& disks) {
    if (!disks) return {disks.error().message};
    api::tablespace_facts facts;
    for (const server_disk& disk : *disks)
        if (!disk.tablespace.empty()) facts.free[disk.tablespace] = disk.free;
    return facts;
}

std::vector<std::string> explain_full_disks(const result<std::vector<server_disk>>& disks,
                                            bool leads) {
    if (!disks)
        return {fmt::format("Could not determine free disk space: {}.", disks.error().message)};
    std::vector<std::string> lines;
    for (const server_disk& disk : *disks) {
        if (disk.free >= server_disk_bytes_least) continue;
        const char* consequence =
            leads && !disk.has_wal
                ? "rejects writes to it but keeps running, so there is no failover"
                : "stops";
        lines.push_back(fmt::format("The disk of {} has only {}. When it is full, PostgreSQL {}.",
                                    disk.holds, describe_free_space(disk.free), consequence));
    }
    return lines;
}

std::string describe_free_space(std::uint64_t bytes) {
    return fmt::format("{} MB free", bytes / 1024 / 1024);
}

}  // namespace repld
