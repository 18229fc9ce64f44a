#include "postgres/upgrade/upgrade_data.hpp"

#include <signal.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/datadir/layout.hpp"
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

// Not the name of a clone's staging directory, which is removed at startup.
fs::path staged_upgrade_wal(const fs::path& target) {
    if (stays_in_place(target)) return target / "repld-clone.upgrade";
    return target.string() + ".repld-upgrade";
}

// Files that are not PostgreSQL's are copied while nobody can write to the cluster.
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
        if (auto gone = remove_tree(place / name); !gone) return gone;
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
        fmt::format("{}.repld-old-pg{}", real_directory(data_directory).string(), version);
    fs::path place = first;
    std::error_code failed;
    for (int n = 2; n < places_max && fs::exists(fs::symlink_status(place, failed)); ++n)
        place = fmt::format("{}-{}", first, n);
    return place;
}

result<std::optional<linked_dir>> plan_upgrade_wal(const fs::path& data_directory) {
    auto wal = plan_linked_wal(data_directory);
    if (wal && wal->has_value()) (*wal)->staged = staged_upgrade_wal((*wal)->target);
    return wal;
}

result<void> fix_wal_link(const fs::path& data_directory) {
    const fs::path link = data_directory / "pg_wal";
    std::error_code failed;
    const fs::path text = fs::read_symlink(link, failed);
    if (failed || text.is_absolute()) return {};
    const fs::path target = fs::canonical(link, failed);
    if (failed) return platform::path_error("follow link", link, failed);
    return point_link(link, target);
}

result<void> write_start_options(const fs::path& data_directory, const std::string& options) {
    if (options.empty()) return {};
    return platform::write_file_durably(data_directory / options_name, options,
                                        file_mode_in(data_directory));
}

std::string start_options(const fs::path& data_directory) {
    return platform::read_file(data_directory / options_name, options_bytes_max)
        .value_or(std::string());
}

result<void> carry_configuration(const fs::path& old, const fs::path& place,
                                 std::vector<std::string>* left_behind) {
    if (auto carried = carry_other_files(old, place, left_behind); !carried) return carried;
    const fs::path saved = place.string() + "-config";
    if (auto gone = remove_tree(saved); !gone) return gone;
    auto done = save_local_files(old, saved);
    if (done) done = restore_local_files(saved, place);
    const auto gone = remove_tree(saved);
    if (done) done = gone;
    if (!done) return done;
    return platform::write_file_durably(place / upgrade_hba, own_hba, S_IRUSR | S_IWUSR);
}

result<std::size_t> kill_processes_in(const fs::path& directory) {
    std::error_code failed;
    if (!fs::exists(directory, failed)) return std::size_t{0};
    const auto working = all_server_processes(directory);
    if (!working) return working.error();
    for (const server_process& each : *working) ::kill(each.pid, SIGKILL);
    return working->size();
}

result<void> set_old_data_aside(const datadir_swap& swap) {
    // set_old_aside() would take whatever is there for the old data.
    if (swap_has_begun(swap))
        return platform::path_error("rename", swap.live,
                                    std::make_error_code(std::errc::file_exists));
    return set_old_aside(swap);
}

result<void> return_old_data(datadir_swap swap) {
    // Whatever is at the real destination is not the new data: a clone may have repaired this node
    // in the meantime. It must not be moved to `staged`, which is removed next.
    swap.destination = swap.staged;
    if (auto moved = roll_back(swap); !moved) return moved;
    if (auto unlocked = unlock_old_data(swap.live); !unlocked) return unlocked;
    static_cast<void>(drop_seed(swap.live));  // a seed that stays does no harm
    return {};
}

result<void> drop_new_data(const fs::path& old, const fs::path& place, int version) {
    const std::string prefix = fmt::format("PG_{}_", version);
    std::error_code failed;
    for (fs::directory_iterator space(old / "pg_tblspc", failed), end; !failed && space != end;
         space.increment(failed)) {
        std::error_code unreadable;
        for (fs::directory_iterator it(space->path(), unreadable); !unreadable && it != end;
             it.increment(unreadable))
            if (it->path().filename().string().starts_with(prefix))
                if (auto gone = remove_tree(it->path()); !gone) return gone;
    }
    // If the link dangles, its disk is away with everything that was staged there.
    if (fs::is_symlink(old / "pg_wal", failed))
        if (const fs::path target = fs::canonical(old / "pg_wal", failed); !failed)
            if (auto gone = remove_tree(staged_upgrade_wal(target)); !gone) return gone;
    return remove_tree(place);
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
    if (auto put = write_start_options(place, options); !put) return put;
    return mark_as_primary(place, owner);
}

result<void> install_new_data(const datadir_swap& swap) {
    if (!is_staged(swap)) return finish_swap(swap);
    // A clone may have repaired this node since the upgrade got stuck, and its server may run.
    const fs::path& destination = swap.destination.empty() ? swap.live : swap.destination;
    std::error_code failed;
    if (lies_there(destination) && !fs::is_empty(destination, failed))
        return platform::path_error("rename", swap.staged,
                                    std::make_error_code(std::errc::directory_not_empty));
    // An operator may have removed the old data. Nothing else may be set aside in its place.
    if (!swap_has_begun(swap)) fs::create_directory(swap.old, swap.staged, failed);
    if (failed) return platform::path_error("create directory", swap.old, failed);
    if (auto installed = install(swap); !installed) return installed;
    return finish_swap(swap);
}

}  // namespace repld::postgres
