#include "operations/restore/side_place.hpp"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <sstream>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/datadir/foreign_folders.hpp"
#include "process/proc_table.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

// Marks a folder that may be removed whole.
constexpr const char* own_folder_mark = "repld.restored";
constexpr std::size_t map_bytes_max = 1024 * 1024;

// A backup as tar files has this file, with lines of "OID path". From it PostgreSQL would make
// links of tablespaces that lead to the cluster's own.
result<void> check_map(const fs::path& data) {
    const auto map = platform::read_file(data / tablespace_map, map_bytes_max);
    if (!map && map.error().code == errc::refused) return {};
    if (!map) return map.error();
    std::istringstream lines(*map);
    for (std::string line; std::getline(lines, line);) {
        const std::string oid = line.substr(0, line.find(' '));
        std::error_code failed;
        if (oid.empty() || fs::is_symlink(data / "pg_tblspc" / oid, failed)) continue;
        return error{errc::refused, "the restored data have no tablespace " + oid + " of their own",
                     "",
                     "Let postgres.backup.restore in repld.yaml put it into the folder %t, and "
                     "make the link in pg_tblspc."};
    }
    return {};
}

}  // namespace

fs::path place_beside(const fs::path& folder) {
    const std::string name(postgres::restore_prefix);
    if (postgres::stays_in_place(folder))
        return folder / (name + std::string(postgres::spared_ending));
    return folder.string() + "." + name;
}

result<void> make_folders(const side_place& place) {
    std::error_code failed;
    if (postgres::lies_there(place.root))
        return error{errc::refused, "\"" + place.root.string() + "\" is there already", "",
                     "Remove it where nobody needs it, or restore elsewhere: --directory FOLDER."};
    for (const fs::path& folder : {place.root, place.data(), place.tablespaces()}) {
        fs::create_directory(folder, failed);
        if (!failed) fs::permissions(folder, fs::perms::owner_all, failed);
        if (failed) return platform::path_error("create directory", folder, failed);
        if (folder != place.root) continue;
        if (auto marked = platform::write_file_durably(folder / own_folder_mark, "", 0600); !marked)
            return marked;
    }
    return {};
}

result<void> may_remove(const fs::path& root) {
    std::error_code failed;
    if (!fs::exists(root, failed) || fs::is_empty(root, failed) ||
        fs::exists(root / own_folder_mark, failed))
        return {};
    return error{errc::refused, "\"" + root.string() + "\" is not a folder of repld's", "",
                 "Look into it, and remove it by hand."};
}

std::vector<std::string> folders_of(const side_place& place,
                                    const std::vector<linked_folder>& linked) {
    std::vector<std::string> folders{place.data().string(), place.tablespaces().string()};
    for (const linked_folder& f : linked) folders.push_back(f.fresh.string());
    folders.push_back(place.root.string());
    return folders;
}

result<void> make_room(const side_place& place) {
    for (const fs::path& folder :
         {place.data() / "base", place.data() / "pg_wal", place.root / "pg_wal"}) {
        std::error_code failed;
        fs::remove_all(folder, failed);
        if (failed) return platform::path_error("remove directory", folder, failed);
    }
    return {};
}

result<void> make_room(const side_place& place, const std::vector<linked_folder>& linked) {
    for (const linked_folder& f : linked) {
        std::error_code failed;
        fs::remove_all(f.fresh, failed);
        if (failed) return platform::path_error("remove directory", f.fresh, failed);
    }
    return make_room(place);
}

result<void> end_programs_in(const fs::path& root) {
    const auto working = process::processes_with_cwd(root);
    if (!working) return working.error();
    for (const process::process_info& each : *working)
        if (each.parent == ::getpid()) ::kill(-each.pid, SIGTERM);
    return {};
}

result<void> check_links(const side_place& place, const std::vector<linked_folder>& linked) {
    std::error_code failed;
    if (auto map = check_map(place.data()); !map) return map;
    std::vector<fs::path> allowed{fs::weakly_canonical(place.root, failed)};
    for (const linked_folder& f : linked) allowed.push_back(fs::weakly_canonical(f.fresh, failed));
    for (const fs::path& folder : {place.data(), place.data() / "pg_tblspc"}) {
        fs::directory_iterator it(folder, failed);
        for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
            const std::string name = it->path().filename().string();
            if (!it->is_symlink(failed) || !it->is_directory(failed) || name == "log" ||
                name == "pg_log")
                continue;
            const fs::path target = fs::weakly_canonical(it->path(), failed);
            const auto holds = [&target](const fs::path& folder_allowed) {
                return platform::is_inside(target, folder_allowed);
            };
            if (std::none_of(allowed.begin(), allowed.end(), holds))
                return error{errc::refused,
                             "the restored data lead to \"" + target.string() + "\", by \"" +
                                 fs::relative(it->path(), place.data(), failed).string() + "\"",
                             "That folder may be the cluster's, or the backup's own.",
                             "Let postgres.backup.restore in repld.yaml copy the files behind "
                             "the link, and put tablespaces into the folder %t."};
        }
        if (failed) return platform::path_error("read directory", folder, failed);
    }
    return {};
}

}  // namespace repld
