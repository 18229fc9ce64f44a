#include "postgres/upgrade/old_data.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <string_view>
#include <system_error>

#include "platform/os_error.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/postmaster.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view aside_infix = ".repld-old-";

// These files identify old data. They are removed last, so that an interrupted removal can
// continue.
bool tells_whose(const fs::path& file) {
    return file.filename() == "PG_VERSION" || file.filename() == mark_name;
}

bool is_old_data(const fs::path& folder, int version, const mark_owner& owner) {
    const auto stored = data_directory_version(folder);
    const auto mark = read_mark(folder);
    return stored && *stored < version && mark && *mark &&
           (*mark)->owner.cluster == owner.cluster && (*mark)->owner.identity == owner.identity;
}

// In one location every server has the directory of its version; a clone has set the whole aside.
result<void> remove_in_tablespace(const fs::path& location, int version) {
    if (location.filename().string().starts_with(old_prefix)) return remove_tree(location);
    const std::string prefix = fmt::format("PG_{}_", version);
    std::error_code failed;
    for (fs::directory_iterator it(location, failed), end; !failed && it != end;
         it.increment(failed))
        if (it->path().filename().string().starts_with(prefix))
            if (auto gone = remove_tree(it->path()); !gone) return gone;
    return {};
}

}  // namespace

result<std::vector<old_data>> find_old_data(const std::vector<fs::path>& data_directories,
                                            int version, const mark_owner& owner) {
    std::vector<old_data> found;
    for (const fs::path& data : data_directories) {
        std::error_code failed;
        // Directories are set aside beside the one that a link leads to.
        const fs::path real = fs::weakly_canonical(data, failed);
        const fs::path place = failed ? data : real;
        const std::string begin = place.filename().string() + std::string(aside_infix);
        fs::directory_iterator it(place.parent_path(), failed);
        for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
            const fs::path& folder = it->path();
            const bool known = std::any_of(found.begin(), found.end(), [&](const old_data& each) {
                return each.folder == folder;
            });
            if (known || !folder.filename().string().starts_with(begin) ||
                !is_old_data(folder, version, owner))
                continue;
            found.push_back({folder, data_directory_version(folder).value_or(0)});
        }
        // The directory of the earlier version may be gone with its package.
        if (failed && failed != std::errc::no_such_file_or_directory)
            return platform::path_error("read directory", place.parent_path(), failed);
    }
    return found;
}

result<void> remove_old_data(const old_data& old) {
    const auto working = all_server_processes(old.folder);
    if (!working) return working.error();
    if (!working->empty())
        return error{errc::refused, fmt::format("directory \"{}\" is in use", old.folder.string()),
                     fmt::format("Process {} is running in it.", working->front().pid)};
    std::error_code failed;
    const fs::path links = old.folder / "pg_tblspc";
    for (fs::directory_iterator it(links, failed), end; !failed && it != end;
         it.increment(failed)) {
        std::error_code no_link;
        const fs::path location = fs::read_symlink(it->path(), no_link);
        if (no_link) continue;
        if (auto gone = remove_in_tablespace(location, old.version); !gone) return gone;
    }
    std::error_code no_link;
    const fs::path wal = fs::read_symlink(old.folder / "pg_wal", no_link);
    if (!no_link && wal.filename().string().find(old_prefix) != std::string::npos)
        if (auto gone = remove_tree(wal); !gone) return gone;
    std::vector<fs::path> rest;
    failed.clear();
    for (fs::directory_iterator it(old.folder, failed), end; !failed && it != end;
         it.increment(failed))
        if (!tells_whose(it->path())) rest.push_back(it->path());
    if (failed) return platform::path_error("read directory", old.folder, failed);
    for (const fs::path& path : rest)
        if (auto gone = remove_tree(path); !gone) return gone;
    return remove_tree(old.folder);
}

}  // namespace repld::postgres
