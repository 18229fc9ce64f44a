#include "postgres/upgrade/upgrade_data.hpp"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/postmaster.hpp"
#include "postgres/upgrade/seeded_copy.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* options_name = "postmaster.opts";
constexpr std::size_t options_bytes_max = 64 * 1024;
constexpr int places_max = 1000;
// The sockets of servers that pg_upgrade starts are in reach of this user alone.
constexpr std::string_view own_hba = "local all all trust\n";
constexpr std::string_view placeholder = "1\t0/0\trepld: reserved\n";

result<void> remove_folder(const fs::path& folder) {
    std::error_code failed;
    fs::remove_all(folder, failed);
    if (failed) return platform::path_error("remove directory", folder, failed);
    return {};
}

result<void> move_folder(const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::rename(from, to, failed);
    if (failed) return platform::path_error("rename", from, failed);
    return platform::sync_directory(to.parent_path());
}

// They are copied while nobody can write to the cluster.
constexpr std::uintmax_t other_bytes_max = std::uintmax_t{16} << 20U;
constexpr std::size_t other_files_max = 1000;

// Made by a server, its tools or repld for one cluster.
bool belongs_to_cluster(const std::string& name) {
    constexpr std::array names{"base",        "global",       "log",         "lost+found",
                               "PG_VERSION",  "pg_commit_ts", "pg_dynshmem", "pg_log",
                               "pg_logical",  "pg_multixact", "pg_notify",   "pg_replslot",
                               "pg_serial",   "pg_snapshots", "pg_stat",     "pg_stat_tmp",
                               "pg_subtrans", "pg_tblspc",    "pg_twophase", "pg_wal",
                               "pg_xact",     "logrotate",    "promote",     "recovery.done"};
    constexpr std::array prefixes{"autoprewarm.",     "backup_label", "backup_manifest",
                                  "current_logfiles", "pg_upgrade_",  "postgresql.auto.",
                                  "postmaster.",      "repld.",       "repld-",
                                  "tablespace_map"};
    return name.ends_with(".signal") ||
           std::find(names.begin(), names.end(), name) != names.end() ||
           std::any_of(prefixes.begin(), prefixes.end(),
                       [&](const char* prefix) { return name.starts_with(prefix); });
}

// The entry and everything below it, parents first. False: it is too large, or cannot be read.
bool list_small_tree(const fs::path& path, std::vector<fs::path>& found, std::uintmax_t& bytes) {
    std::error_code failed;
    const auto type = fs::symlink_status(path, failed).type();
    if (type == fs::file_type::regular) {
        bytes += fs::file_size(path, failed);
        if (failed || bytes > other_bytes_max || ::access(path.c_str(), R_OK) != 0) return false;
    } else if (type != fs::file_type::directory && type != fs::file_type::symlink) {
        return true;
    }
    found.push_back(path);
    if (found.size() > other_files_max) return false;
    if (type != fs::file_type::directory) return true;
    for (fs::directory_iterator it(path, failed), end; !failed && it != end; it.increment(failed))
        if (!list_small_tree(it->path(), found, bytes)) return false;
    return !failed;
}

// pg_upgrade syncs them with the rest of the new data directory.
result<void> carry_other_files(const fs::path& old, const fs::path& place,
                               std::vector<std::string>* left_behind) {
    std::error_code failed;
    for (fs::directory_iterator it(old, failed), end; !failed && it != end; it.increment(failed)) {
        const std::string name = it->path().filename().string();
        if (belongs_to_cluster(name)) continue;
        std::vector<fs::path> tree;
        std::uintmax_t bytes = 0;
        const bool whole = list_small_tree(it->path(), tree, bytes);
        if (!whole && left_behind != nullptr) left_behind->push_back(name);
        if (auto gone = remove_folder(place / name); !gone) return gone;
        for (const fs::path& from : tree) {
            const fs::path to = place / from.lexically_relative(old);
            const auto type = fs::symlink_status(from, failed).type();
            // Even if its files stay behind: it may be log_directory.
            if (type == fs::file_type::directory) fs::create_directory(to, from, failed);
            if (whole && type == fs::file_type::symlink) fs::copy_symlink(from, to, failed);
            if (whole && type == fs::file_type::regular) fs::copy_file(from, to, failed);
            if (failed && failed != std::errc::no_such_file_or_directory)
                return platform::path_error("copy", from, failed);
        }
    }
    if (failed) return platform::path_error("read directory", old, failed);
    return {};
}

}  // namespace

fs::path upgrade_place(const fs::path& data_directory) {
    return fs::path(real_directory(data_directory).string() + ".repld-upgrade");
}

fs::path free_old_place(const fs::path& data_directory, int version) {
    const std::string first =
        real_directory(data_directory).string() + ".repld-old-pg" + std::to_string(version);
    fs::path place = first;
    std::error_code failed;
    for (int n = 2; n < places_max && fs::exists(fs::symlink_status(place, failed)); ++n)
        place = first + "-" + std::to_string(n);
    return place;
}

std::string start_options(const fs::path& data_directory) {
    return platform::read_file(data_directory / options_name, options_bytes_max)
        .value_or(std::string());
}

result<void> carry_configuration(const fs::path& old, const fs::path& place,
                                 std::vector<std::string>* left_behind) {
    if (auto carried = carry_other_files(old, place, left_behind); !carried) return carried;
    const fs::path saved = place.string() + "-config";
    if (auto gone = remove_folder(saved); !gone) return gone;
    auto done = save_local_files(old, saved);
    if (done) done = restore_local_files(saved, place);
    const auto gone = remove_folder(saved);
    if (done) done = gone;
    if (!done) return done;
    return platform::write_file_durably(place / upgrade_hba, own_hba, S_IRUSR | S_IWUSR);
}

result<std::size_t> kill_processes_in(const fs::path& folder) {
    std::error_code failed;
    if (!fs::exists(folder, failed)) return std::size_t{0};
    const auto working = all_server_processes(folder);
    if (!working) return working.error();
    for (const server_process& each : *working) ::kill(each.pid, SIGKILL);
    return working->size();
}

result<void> set_old_data_aside(const fs::path& data_directory, const fs::path& old) {
    return move_folder(real_directory(data_directory), old);
}

result<void> return_old_data(const fs::path& data_directory, const fs::path& old,
                             const std::string& options) {
    std::error_code failed;
    if (fs::exists(old, failed))
        if (auto moved = move_folder(old, real_directory(data_directory)); !moved) return moved;
    if (auto unlocked = unlock_old_data(data_directory); !unlocked) return unlocked;
    static_cast<void>(drop_seed(data_directory));  // one that stays keeps no server down
    if (options.empty()) return {};
    return platform::write_file_durably(data_directory / options_name, options,
                                        file_mode_in(data_directory));
}

result<void> drop_new_data(const fs::path& old, const fs::path& place, int version) {
    const std::string prefix = "PG_" + std::to_string(version) + "_";
    std::error_code failed;
    for (fs::directory_iterator space(old / "pg_tblspc", failed), end; !failed && space != end;
         space.increment(failed)) {
        std::error_code unreadable;
        for (fs::directory_iterator it(space->path(), unreadable); !unreadable && it != end;
             it.increment(unreadable))
            if (it->path().filename().string().starts_with(prefix))
                if (auto gone = remove_folder(it->path()); !gone) return gone;
    }
    if (auto gone = drop_fresh_wal(old); !gone) return gone;
    return remove_folder(place);
}

result<void> make_new_data_ready(const fs::path& place, timeline_id timeline,
                                 const std::string& options, const mark_owner& owner) {
    const fs::path wal = place / "pg_wal";
    const std::string first_history = std::string(upgrade_history_line) + "\n";
    for (timeline_id number = 2; number <= timeline; ++number) {
        auto put = platform::write_file_durably(
            wal / history_name(number),
            number == timeline ? std::string_view(first_history) : placeholder, file_mode_in(wal));
        if (!put) return put;
    }
    for (const char* name :
         {"delete_old_cluster.sh", "update_extensions.sql", upgrade_hba, options_name})
        if (auto gone = platform::remove_file_durably(place / name); !gone) return gone;
    if (!options.empty()) {
        auto put = platform::write_file_durably(place / options_name, options, file_mode_in(place));
        if (!put) return put;
    }
    return mark_as_primary(place, owner);
}

result<void> put_new_data_in_place(const fs::path& place, const fs::path& old,
                                   const fs::path& data_directory, const wal_elsewhere& wal) {
    std::error_code failed;
    if (fs::exists(place, failed)) {
        if (auto moved = bring_wal(wal, old, place, data_directory); !moved) return moved;
        if (auto moved = move_folder(place, real_directory(data_directory)); !moved) return moved;
    }
    // In a mount point an empty folder is left. Until now it said that the old WAL is aside.
    return wal.fresh.empty() ? result<void>() : remove_folder(wal.fresh);
}

}  // namespace repld::postgres
