#include "operations/restore/first_data.hpp"

#include <spdlog/fmt/fmt.h>

#include <system_error>
#include <vector>

#include "operations/restore/target.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/server/server_files.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr int first_with_archive_library = 15;

fs::path kept_configuration(const fs::path& root) {
    return root / "backup-config";
}

// The path of a tablespace in the directory that the backup tool got for them; empty: it lies
// elsewhere. The tool may have followed symbolic links on the way there, or have ended the path
// with a slash.
result<fs::path> part_of_tablespaces(const staging_dir& place, const fs::path& link) {
    std::error_code failed;
    const fs::path target = fs::read_symlink(link, failed);
    fs::path home;
    fs::path grown;
    if (!failed) home = fs::weakly_canonical(place.tablespaces(), failed);
    if (!failed) grown = fs::weakly_canonical(place.data() / "pg_tblspc" / target, failed);
    if (failed) return platform::path_error("follow link", link, failed);
    return platform::is_inside(grown, home) ? grown.lexically_relative(home) : fs::path();
}

// The files of the restore are removed when the data serves, except those that move away before.
result<void> check_first_tablespaces(const fs::path& restored) {
    const staging_dir place{restored.parent_path()};
    const auto links = tablespace_links(restored);
    if (!links) return links.error();
    for (const fs::path& link : *links) {
        const auto part = part_of_tablespaces(place, link);
        if (!part) return part.error();
        if (!part->empty() && *part != ".") continue;
        return error{
            errc::refused,
            fmt::format("tablespace {} of the restored data has no directory of its own",
                        link.filename().string()),
            fmt::format("It must be in a subdirectory of \"{}\".", place.tablespaces().string()),
            "Make postgres.backup.restore in repld.yaml restore it to %t/NAME."};
    }
    return {};
}

}  // namespace

result<void> keep_configuration(const staging_dir& place) {
    return postgres::save_local_files(place.data(), kept_configuration(place.root));
}

postgres::setting_changes first_data_settings(const std::string& archive_command, int major) {
    postgres::setting_changes changes;
    for (const auto& target : recovery_settings({})) changes[target.first] = std::nullopt;
    changes["archive_mode"] = archive_command.empty() ? "off" : "on";
    changes["archive_command"] = archive_command;
    if (major >= first_with_archive_library) changes["archive_library"] = "";
    // Both clusters give out the same timeline numbers. A standby that reads the other one's
    // archive would take foreign WAL for its own, and archive_cleanup_command would delete there.
    for (const char* name : {"restore_command", "archive_cleanup_command", "recovery_end_command",
                             "primary_conninfo", "primary_slot_name"})
        changes[name] = "";
    return changes;
}

result<datadir_swap> plan_first(const fs::path& own, const fs::path& restored) {
    std::error_code failed;
    if (!postgres::lies_there(own)) {
        fs::create_directory(own, failed);
        if (!failed) fs::permissions(own, fs::perms::owner_all, failed);
        if (failed) return platform::path_error("create directory", own, failed);
    }
    auto x = plan_swap(own, restored);
    if (!x || !postgres::has_tablespaces(restored)) return x;
    const fs::path home = home_of_tablespaces(own);
    const std::string hint = "Restore manually; see \"On new machines\" in docs/design/restore.md.";
    if (postgres::stays_in_place(own))
        return error{
            errc::refused, "cannot place the tablespaces of the restored data",
            fmt::format(
                "They would be moved to \"{}\", which is on another file system or not writable.",
                home.string()),
            hint};
    if (postgres::lies_there(home))
        return error{errc::refused, fmt::format("\"{}\" already exists", home.string()),
                     "The restored tablespaces would be moved there.",
                     "Move it elsewhere if it is no longer needed."};
    if (auto own_folders = check_first_tablespaces(restored); !own_folders)
        return own_folders.error();
    return x;
}

result<void> make_first(const datadir_swap& x, const std::string& archive_command) {
    const auto vacant = postgres::is_vacant(x.live);
    if (!vacant) return vacant.error();
    const auto major = postgres::data_directory_version(x.staged);
    if (!major) return major.error();
    const fs::path root = x.staged.parent_path();
    const fs::path saved = *vacant ? kept_configuration(root) : root / "config";
    if (!*vacant)
        if (auto kept = postgres::save_local_files(x.live, saved); !kept) return kept;
    if (auto put = postgres::restore_local_files(saved, x.staged); !put) return put;
    postgres::setting_changes settings = first_data_settings(archive_command, *major);
    if (*vacant) {
        // The members of the other cluster, for which every commit would wait.
        settings["synchronous_standby_names"] = "";
        // It names files of the host where the backup was made.
        if (auto gone = platform::remove_file_durably(x.staged / "postmaster.opts"); !gone)
            return gone;
    }
    if (auto put = postgres::write_auto_settings(x.staged, settings); !put) return put;
    if (auto gone = postgres::remove_mark(x.staged); !gone) return gone;
    if (auto gone = platform::remove_file_durably(x.staged / "recovery.signal"); !gone) return gone;
    // A host that boots may start them before the cluster is made.
    if (auto put = postgres::put_standby_signal(x.staged); !put) return put;
    return postgres::set_mode(x.staged, postgres::mode_of_copy(x.staged, x.live));
}

fs::path home_of_tablespaces(const fs::path& own) {
    return own.string() + ".tablespaces";
}

result<void> relocate_tablespaces(const fs::path& own, const staging_dir& place) {
    const auto links = tablespace_links(own);
    if (!links) return links.error();
    const fs::path home = home_of_tablespaces(own);
    for (const fs::path& link : *links) {
        const auto part = part_of_tablespaces(place, link);
        if (!part) return part.error();
        if (part->empty()) continue;
        const fs::path grown = place.tablespaces() / *part->begin();
        if (postgres::lies_there(grown)) {
            std::error_code failed;
            fs::create_directory(home, own, failed);  // with the same mode
            if (!failed) fs::rename(grown, home / grown.filename(), failed);
            if (failed) return platform::path_error("move directory", grown, failed);
            if (auto synced = platform::sync_directory(home); !synced) return synced;
        }
        if (auto led = postgres::point_link(link, home / *part); !led) return led;
    }
    return {};
}

}  // namespace repld
