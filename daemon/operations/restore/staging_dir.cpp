#include "operations/restore/staging_dir.hpp"

#include <spdlog/fmt/fmt.h>

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <set>
#include <system_error>
#include <utility>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/datadir/tablespace.hpp"
#include "process/proc_table.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

// Marks a directory that repld may remove.
constexpr const char* staging_marker = "repld.restored";

// PostgreSQL would make links from the map that lead to the cluster's own tablespaces.
result<void> check_map(const fs::path& data) {
    const auto mapped = postgres::mapped_tablespaces(data);
    if (!mapped) return mapped.error();
    for (const auto& [oid, location] : *mapped) {
        std::error_code failed;
        if (fs::is_symlink(data / "pg_tblspc" / oid, failed)) continue;
        return error{errc::refused,
                     fmt::format("tablespace {} is missing from the restored data", oid), "",
                     "Make postgres.backup.restore in repld.yaml restore it into the directory %t "
                     "and create the link in pg_tblspc."};
    }
    return {};
}

constexpr const char* links_to_tablespaces = "pg_tblspc";

// "PG_15_202209061": a location may have one for each version.
fs::path version_directory(const fs::path& location) {
    std::error_code failed;
    fs::directory_iterator it(location, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        if (it->path().filename().string().starts_with("PG_")) return it->path().filename();
    return {};
}

error no_pair(const fs::path& link, const std::string& why) {
    return {errc::refused, "cannot restore in place",
            fmt::format("Tablespace {} of the restored data {}", link.filename().string(), why),
            "Copy the rows you need from the restored server instead."};
}

result<void> create_staged_tablespace(const linked_dir& f, const fs::path& spaces) {
    std::error_code failed;
    fs::create_directory(f.staged, failed);
    if (!failed) fs::permissions(f.staged, fs::perms::owner_all, failed);
    if (!failed) fs::create_symlink(f.staged, spaces / f.label, failed);
    if (failed) return platform::path_error("create directory", f.staged, failed);
    return {};
}

result<void> create_staging_dir(const staging_dir& place) {
    std::error_code failed;
    if (postgres::lies_there(place.root))
        return error{errc::refused, fmt::format("\"{}\" already exists", place.root.string()), "",
                     "Remove it if it is no longer needed, or restore elsewhere with --directory."};
    for (const fs::path& directory : {place.root, place.data(), place.tablespaces()}) {
        fs::create_directory(directory, failed);
        if (!failed) fs::permissions(directory, fs::perms::owner_all, failed);
        if (failed) return platform::path_error("create directory", directory, failed);
        if (directory != place.root) continue;
        if (auto marked = platform::write_file_durably(directory / staging_marker, "", 0600);
            !marked)
            return marked;
    }
    return {};
}

}  // namespace

result<std::vector<fs::path>> tablespace_links(const fs::path& data) {
    auto entries = postgres::list_directory(data / links_to_tablespaces);
    if (!entries) return entries;
    std::error_code unseen;
    std::erase_if(*entries, [&](const fs::path& entry) { return !fs::is_symlink(entry, unseen); });
    return entries;
}

fs::path staging_path_for(const fs::path& directory) {
    const std::string name(postgres::restore_prefix);
    if (postgres::stays_in_place(directory))
        return directory / (name + std::string(postgres::spared_ending));
    return directory.string() + "." + name;
}

result<void> check_removable(const fs::path& root) {
    std::error_code failed;
    if (!fs::exists(root, failed) || fs::is_empty(root, failed) ||
        fs::exists(root / staging_marker, failed))
        return {};
    return error{errc::refused,
                 fmt::format("directory \"{}\" was not created by repld", root.string()), "",
                 "Check its contents and remove it manually."};
}

std::vector<std::string> staged_directories(const staging_dir& place,
                                            const std::vector<linked_dir>& linked) {
    std::vector<std::string> directories{place.data().string(), place.tablespaces().string()};
    for (const linked_dir& f : linked) directories.push_back(f.staged.string());
    directories.push_back(place.root.string());
    return directories;
}

result<void> free_staged_space(const staging_dir& place, const std::vector<linked_dir>& linked) {
    for (const linked_dir& f : linked)
        if (auto removed = postgres::remove_tree(f.staged); !removed) return removed;
    for (const fs::path& large :
         {place.data() / "base", place.data() / "pg_wal", place.root / "pg_wal"})
        if (auto removed = postgres::remove_tree(large); !removed) return removed;
    return {};
}

result<void> terminate_children_in(const fs::path& root) {
    const auto working = process::processes_with_cwd(root);
    if (!working) return working.error();
    for (const process::process_info& each : *working)
        if (each.parent == ::getpid()) ::kill(-each.pid, SIGTERM);
    return {};
}

result<void> check_links(const staging_dir& place, const std::vector<linked_dir>& linked) {
    std::error_code failed;
    if (auto map = check_map(place.data()); !map) return map;
    std::vector<fs::path> allowed{fs::weakly_canonical(place.root, failed)};
    for (const linked_dir& f : linked) allowed.push_back(fs::weakly_canonical(f.staged, failed));
    for (const fs::path& directory : {place.data(), place.data() / "pg_tblspc"}) {
        fs::directory_iterator it(directory, failed);
        for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
            const std::string name = it->path().filename().string();
            if (!it->is_symlink(failed) || !it->is_directory(failed) || name == "log" ||
                name == "pg_log")
                continue;
            const fs::path target = fs::weakly_canonical(it->path(), failed);
            const auto holds = [&target](const fs::path& allowed_directory) {
                return platform::is_inside(target, allowed_directory);
            };
            if (std::none_of(allowed.begin(), allowed.end(), holds))
                return error{
                    errc::refused,
                    fmt::format("\"{}\" in the restored data is a link to \"{}\"",
                                fs::relative(it->path(), place.data(), failed).string(),
                                target.string()),
                    "That directory may belong to the running cluster or to the backup itself.",
                    "Make postgres.backup.restore in repld.yaml copy the linked files and restore "
                    "tablespaces into the directory %t."};
        }
        if (failed) return platform::path_error("read directory", directory, failed);
    }
    return {};
}

result<std::vector<linked_dir>> place_tablespaces(const fs::path& own,
                                                  const std::map<std::string, std::string>& names) {
    const auto links = tablespace_links(own);
    if (!links) return links.error();
    std::vector<linked_dir> placed;
    for (const fs::path& link : *links) {
        const auto known = names.find(link.filename().string());
        if (known == names.end() || known->second.find('/') != std::string::npos ||
            known->second.starts_with('.'))
            continue;
        std::error_code failed;
        linked_dir f;
        f.label = known->second;
        f.name = links_to_tablespaces / link.filename();
        f.link = fs::read_symlink(link, failed);
        if (!failed) f.target = fs::canonical(link, failed);
        if (failed) return platform::path_error("follow link", link, failed);
        f.staged = f.target /
                   (std::string(postgres::restore_prefix) + std::string(postgres::spared_ending));
        placed.push_back(std::move(f));
    }
    return placed;
}

result<std::uint64_t> free_for_restore(const fs::path& directory,
                                       const std::vector<linked_dir>& linked) {
    std::vector<fs::path> places{directory};
    for (const linked_dir& f : linked) places.push_back(f.target);
    std::set<dev_t> counted;
    std::uint64_t bytes = 0;
    for (const fs::path& place : places) {
        struct stat info {};
        std::error_code failed;
        const auto room = fs::space(place, failed);
        if (failed) return platform::path_error("use directory", place, failed);
        if (::stat(place.c_str(), &info) == 0 && counted.insert(info.st_dev).second)
            // A tablespace needs no more than its disk holds now. The rest comes to the data.
            bytes += &place == &places.front()
                         ? room.available
                         : std::min(room.available, room.capacity - room.free);
    }
    return bytes;
}

result<void> create_staging_dirs(const staging_dir& place, const std::vector<linked_dir>& linked) {
    std::error_code failed;
    for (const linked_dir& f : linked)
        if (postgres::lies_there(f.staged))
            return error{errc::refused, fmt::format("\"{}\" already exists", f.staged.string()), "",
                         "Remove it if it is no longer needed."};
    if (auto made = create_staging_dir(place); !made) return made;
    for (const linked_dir& f : linked) {
        auto made = create_staged_tablespace(f, place.tablespaces());
        if (made) continue;
        for (const linked_dir& each : linked) fs::remove(each.staged, failed);
        fs::remove_all(place.root, failed);
        return made;
    }
    return {};
}

result<void> check_later_tablespaces(const fs::path& own, const fs::path& restored) {
    const auto links = tablespace_links(own);
    if (!links) return links.error();
    for (const fs::path& link : *links) {
        std::error_code failed;
        if (postgres::lies_there(restored / links_to_tablespaces / link.filename())) continue;
        return error{errc::refused,
                     fmt::format("tablespace {} of this server is not in the backup",
                                 link.filename().string()),
                     fmt::format("If it was created before the target, WAL replay would overwrite "
                                 "the running cluster's files in \"{}\".",
                                 fs::read_symlink(link, failed).string()),
                     "Choose a later backup with --backup, or restore on another host."};
    }
    return {};
}

result<std::vector<linked_dir>> pair_tablespaces(const fs::path& restored,
                                                 std::vector<linked_dir> linked) {
    const auto links = tablespace_links(restored);
    if (!links) return links.error();
    for (const fs::path& link : *links) {
        const fs::path name = links_to_tablespaces / link.filename();
        const auto f = std::find_if(linked.begin(), linked.end(),
                                    [&name](const linked_dir& l) { return l.name == name; });
        if (f == linked.end()) return no_pair(link, "does not exist in the cluster.");
        std::error_code failed;
        if (!fs::equivalent(link, f->staged, failed) || failed)
            return no_pair(link, fmt::format("is not in \"{}\".", f->staged.string()));
        const fs::path part = version_directory(f->staged);
        if (part.empty() || !fs::exists(f->target / part, failed))
            return no_pair(link, fmt::format("has no counterpart in \"{}\".", f->target.string()));
        f->old_parts = f->new_parts = {part};
        f->old = postgres::free_name_inside(f->target);
    }
    return linked;
}

}  // namespace repld
