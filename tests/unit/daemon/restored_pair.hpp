// Restored data and a server's own, on real folders and without a server.
#pragma once

#include <filesystem>
#include <fstream>
#include <string>

#include "../process/temporary_directory.hpp"
#include "operations/restore/swap_preparation.hpp"

namespace repld::testing {

inline constexpr const char* old_segment = "000000010000000000000009";
inline constexpr const char* archived_segment = "000000010000000000000001";
inline constexpr const char* first_segment = "000000050000000000000002";
inline constexpr const char* last_segment = "000000050000000000000003";

inline void lay_down(const std::filesystem::path& file, const std::string& text) {
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file, std::ios::binary) << text;
}

inline std::string said_in(const std::filesystem::path& file) {
    std::ifstream in(file, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
}

// A server with old data, and new ones restored; each where a mount point or a plain folder has it.
struct restored_pair {
    temporary_directory root{};
    datadir_swap x{};
    postgres::control_data stopped{};

    restored_pair(bool mount_point, bool linked) {
        x.live = root.path() / "data";
        x.old = aside(x.live, mount_point);
        x.staged = growing(x.live, mount_point) / "data";
        for (const char* name : {"global/pg_control", "base/1"}) {
            lay_down(x.live / name, "old");
            lay_down(x.staged / name, "new");
        }
        std::filesystem::create_directory(x.live / "lost+found");
        if (linked) {
            const std::filesystem::path wal = root.path() / "disk/wal";
            std::filesystem::create_directories(wal);
            std::filesystem::create_symlink("../disk/wal", x.live / "pg_wal");
            x.linked.push_back(
                {"pg_wal", "../disk/wal", wal, aside(wal, mount_point), growing(wal, mount_point)});
            add_tablespace();
        }
        lay_down(x.live / "pg_wal" / old_segment, "old");
        for (const char* name : {archived_segment, first_segment, last_segment})
            lay_down(x.staged / "pg_wal" / name, "new");
        lay_down(x.staged / "pg_wal/00000005.history", "3\t0/2000100\tat restore point\n");
        std::filesystem::create_directory(x.staged / "pg_wal/archive_status");
        stopped.wal_segment_size = 16 * 1024 * 1024;
        stopped.timeline = 5;
        stopped.checkpoint = stopped.redo = lsn{0x3000028};
    }

    // With the folder of a server of another version in its location.
    void add_tablespace() {
        const std::filesystem::path slow = root.path() / "slow";
        lay_down(slow / "PG_15_202209061/5/1", "old");
        lay_down(slow / "PG_17_202406281/5/1", "of another server");
        lay_down(slow / "repld-restore.DS_Store/PG_15_202209061/5/1", "new");
        std::filesystem::create_directory(x.live / "pg_tblspc");
        std::filesystem::create_directory(x.staged / "pg_tblspc");
        std::filesystem::create_symlink(slow, x.live / "pg_tblspc/16384");
        std::filesystem::create_symlink(slow / "repld-restore.DS_Store",
                                        x.staged / "pg_tblspc/16384");
        x.linked.push_back({"pg_tblspc/16384",
                            slow,
                            slow,
                            aside(slow, true),
                            growing(slow, true),
                            {"PG_15_202209061"},
                            {"PG_15_202209061"},
                            "slow"});
    }

    static std::filesystem::path aside(const std::filesystem::path& folder, bool stays) {
        return stays ? folder / "repld-old-1.DS_Store"
                     : std::filesystem::path(folder.string() + ".repld-old-1");
    }
    static std::filesystem::path growing(const std::filesystem::path& folder, bool stays) {
        return stays ? folder / "repld-restore.DS_Store"
                     : std::filesystem::path(folder.string() + ".repld-restore");
    }

    [[nodiscard]] bool has_space(const std::filesystem::path& data, const std::string& text) const {
        return x.linked.empty() || said_in(data / "pg_tblspc/16384/PG_15_202209061/5/1") == text;
    }
    [[nodiscard]] bool has_old(const std::filesystem::path& data) const {
        return has_space(data, "old") && said_in(data / "global/pg_control") == "old" &&
               said_in(data / "base/1") == "old" &&
               said_in(data / "pg_wal" / old_segment) == "old" &&
               !std::filesystem::exists(data / "pg_wal" / last_segment);
    }
    [[nodiscard]] bool has_new(const std::filesystem::path& data) const {
        return has_space(data, "new") && said_in(data / "global/pg_control") == "new" &&
               said_in(data / "base/1") == "new" &&
               said_in(data / "pg_wal" / last_segment) == "new" &&
               !std::filesystem::exists(data / "pg_wal" / old_segment);
    }
};

}  // namespace repld::testing
