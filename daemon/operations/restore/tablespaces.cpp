#include "operations/restore/tablespaces.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <set>
#include <system_error>
#include <utility>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/datadir/foreign_folders.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr const char* links_to_tablespaces = "pg_tblspc";

result<std::vector<fs::path>> links_in(const fs::path& data) {
    std::vector<fs::path> found;
    std::error_code failed;
    if (!fs::exists(data / links_to_tablespaces, failed) && !failed) return found;
    fs::directory_iterator it(data / links_to_tablespaces, failed);
    // One that lies in the data directory itself goes with it.
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        std::error_code unseen;
        if (it->is_symlink(unseen)) found.push_back(it->path());
    }
    if (failed) return platform::path_error("read directory", data / links_to_tablespaces, failed);
    return found;
}

// "PG_15_202209061": a location may have one for each version.
fs::path version_folder(const fs::path& location) {
    std::error_code failed;
    fs::directory_iterator it(location, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        if (it->path().filename().string().starts_with("PG_")) return it->path().filename();
    return {};
}

error no_pair(const fs::path& link, const std::string& why) {
    return {errc::refused, "cannot restore in place",
            "Tablespace " + link.filename().string() + " of the restored data " + why,
            "Fetch the missing rows from the server beside the cluster."};
}

result<void> make_growing(const linked_folder& f, const fs::path& spaces) {
    std::error_code failed;
    fs::create_directory(f.fresh, failed);
    if (!failed) fs::permissions(f.fresh, fs::perms::owner_all, failed);
    if (!failed) fs::create_symlink(f.fresh, spaces / f.label, failed);
    if (failed) return platform::path_error("create directory", f.fresh, failed);
    return {};
}

}  // namespace

result<std::vector<linked_folder>> place_tablespaces(
    const fs::path& own, const std::map<std::string, std::string>& names) {
    const auto links = links_in(own);
    if (!links) return links.error();
    std::vector<linked_folder> placed;
    for (const fs::path& link : *links) {
        const auto known = names.find(link.filename().string());
        if (known == names.end() || known->second.find('/') != std::string::npos ||
            known->second.starts_with('.'))
            continue;
        std::error_code failed;
        linked_folder f;
        f.label = known->second;
        f.name = links_to_tablespaces / link.filename();
        f.link = fs::read_symlink(link, failed);
        if (!failed) f.folder = fs::canonical(link, failed);
        if (failed) return platform::path_error("follow link", link, failed);
        f.fresh = f.folder /
                  (std::string(postgres::restore_prefix) + std::string(postgres::spared_ending));
        placed.push_back(std::move(f));
    }
    return placed;
}

result<std::uint64_t> free_for_restore(const fs::path& folder,
                                       const std::vector<linked_folder>& linked) {
    std::vector<fs::path> places{folder};
    for (const linked_folder& f : linked) places.push_back(f.folder);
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

result<void> make_all_folders(const side_place& place, const std::vector<linked_folder>& linked) {
    std::error_code failed;
    for (const linked_folder& f : linked)
        if (postgres::lies_there(f.fresh))
            return error{errc::refused, "\"" + f.fresh.string() + "\" is there already", "",
                         "Remove it where nobody needs it."};
    if (auto made = make_folders(place); !made) return made;
    for (const linked_folder& f : linked) {
        auto made = make_growing(f, place.tablespaces());
        if (made) continue;
        for (const linked_folder& each : linked) fs::remove(each.fresh, failed);
        fs::remove_all(place.root, failed);
        return made;
    }
    return {};
}

result<void> check_later_tablespaces(const fs::path& own, const fs::path& restored) {
    const auto links = links_in(own);
    if (!links) return links.error();
    for (const fs::path& link : *links) {
        std::error_code failed;
        if (postgres::lies_there(restored / links_to_tablespaces / link.filename())) continue;
        return error{
            errc::refused,
            "tablespace " + link.filename().string() + " of this server is not in the backup",
            "Where it was created before that moment, the replay of WAL would write into "
            "the cluster's own files in \"" +
                fs::read_symlink(link, failed).string() + "\".",
            "Take a later backup (--backup), or restore on another machine."};
    }
    return {};
}

result<std::vector<linked_folder>> pair_tablespaces(const fs::path& restored,
                                                    std::vector<linked_folder> linked) {
    const auto links = links_in(restored);
    if (!links) return links.error();
    for (const fs::path& link : *links) {
        const fs::path name = links_to_tablespaces / link.filename();
        const auto f = std::find_if(linked.begin(), linked.end(),
                                    [&name](const linked_folder& l) { return l.name == name; });
        if (f == linked.end()) return no_pair(link, "is none of the cluster's present ones.");
        std::error_code failed;
        if (!fs::equivalent(link, f->fresh, failed) || failed)
            return no_pair(link, "does not lie in \"" + f->fresh.string() + "\".");
        f->part = version_folder(f->fresh);
        if (f->part.empty() || !fs::exists(f->folder / f->part, failed))
            return no_pair(link, "has no counterpart in \"" + f->folder.string() + "\".");
        f->old = postgres::free_name_inside(f->folder);
    }
    return linked;
}

}  // namespace repld
