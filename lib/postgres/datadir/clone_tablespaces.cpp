#include "postgres/datadir/clone_tablespaces.hpp"

#include <algorithm>
#include <optional>
#include <set>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/datadir/foreign_folders.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* growing_name = "repld-clone";

fs::path without_slash(const std::string& text) {
    fs::path path = fs::path(text).lexically_normal();
    if (!path.has_filename()) path = path.parent_path();
    return path;
}

fs::path link_of(const fs::path& data_directory, const std::string& oid) {
    return data_directory / "pg_tblspc" / oid;
}

// The location that a link names. If the tablespace was set aside, the original location.
std::optional<fs::path> location_by(const fs::path& link) {
    std::error_code failed;
    fs::path target = fs::read_symlink(link, failed);
    if (failed) return std::nullopt;
    const std::string last = target.filename().string();
    if (last == growing_name || last.starts_with(old_prefix)) target = target.parent_path();
    return target;
}

// Folders of servers of any version: PG_15_202209061.
result<std::vector<fs::path>> server_folders(const fs::path& location) {
    std::vector<fs::path> found;
    std::error_code failed;
    if (!fs::exists(location, failed)) return found;
    fs::directory_iterator it(location, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        if (it->path().filename().string().starts_with("PG_")) found.push_back(it->path());
    if (failed) return platform::path_error("read directory", location, failed);
    return found;
}

error not_here(const source_tablespace& space, const fs::path& here, std::string why) {
    return {errc::refused,
            "cannot put tablespace \"" + space.name + "\" into \"" + here.string() + "\"",
            std::move(why),
            "Name another folder: --tablespace-mapping " + space.location.string() + "=FOLDER."};
}

result<void> make_room(const source_tablespace& space, const tablespace_place& place) {
    std::error_code failed;
    fs::create_directories(place.here, failed);
    if (failed) return platform::path_error("create directory", place.here, failed);
    fs::remove_all(place.growing(), failed);
    if (failed) return platform::path_error("remove directory", place.growing(), failed);
    const auto free = fs::space(place.here, failed);
    if (!failed && space.bytes > free.available)
        return not_here(space, place.here,
                        "It has " + rounded_size(space.bytes) + ", and " +
                            rounded_size(free.available) + " are free there.");
    fs::create_directory(place.growing(), failed);
    if (!failed) fs::permissions(place.growing(), fs::perms::owner_all, failed);
    if (failed) return platform::path_error("create directory", place.growing(), failed);
    return {};
}

}  // namespace

bool has_tablespaces(const fs::path& data_directory) {
    std::error_code failed;
    const fs::path links = data_directory / "pg_tblspc";
    // A link that leads nowhere is not empty.
    return fs::exists(fs::symlink_status(links, failed)) && !fs::is_empty(links, failed);
}

result<void> point_link(const fs::path& link, const fs::path& target) {
    fs::path fresh = link;
    fresh += ".repld-new";
    std::error_code failed;
    fs::remove(fresh, failed);
    fs::create_symlink(target, fresh, failed);
    if (!failed) fs::rename(fresh, link, failed);
    if (failed) return platform::path_error("create link", link, failed);
    return platform::sync_directory(link.parent_path());
}

result<std::pair<fs::path, fs::path>> parse_mapping(std::string_view text) {
    std::string sides[2];
    int side = 0;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const bool escaped = text[i] == '\\' && i + 1 < text.size() && text[i + 1] == '=';
        if (text[i] == '=' && ++side > 1) break;
        if (escaped) ++i;
        if (text[i] != '=' || escaped) sides[side] += text[i];
    }
    if (side != 1 || !sides[0].starts_with('/') || !sides[1].starts_with('/'))
        return error{errc::usage, "invalid tablespace mapping \"" + std::string(text) + "\"",
                     "It is OLD=NEW, two absolute paths; a \"=\" in a path is written \"\\=\"."};
    return std::pair{without_slash(sides[0]), without_slash(sides[1])};
}

result<std::vector<tablespace_place>> make_room_for_tablespaces(const clone_source& source,
                                                                const tablespace_mapping& mapping,
                                                                const fs::path& data_directory,
                                                                bool own) {
    tablespace_mapping left = mapping;
    std::set<fs::path> taken;
    std::vector<tablespace_place> places;
    for (const source_tablespace& space : source.tablespaces) {
        const auto before =
            own ? location_by(link_of(data_directory, space.oid)) : std::optional<fs::path>();
        tablespace_place place{space.oid, space.location, before.value_or(space.location)};
        if (const auto it = left.find(without_slash(space.location.string())); it != left.end()) {
            place.here = it->second;
            left.erase(it);
        }
        if (platform::is_inside(place.here, data_directory))
            return not_here(space, place.here, "It lies in the data directory.");
        if (!taken.insert(place.here).second)
            return not_here(space, place.here, "Another tablespace goes there.");
        const auto used = server_folders(place.here);
        if (!used) return used.error();
        place.replaces = before == place.here && !used->empty();
        if (!used->empty() && !place.replaces)
            return not_here(
                space, place.here,
                "A PostgreSQL server has files there: \"" + used->front().string() + "\".");
        places.push_back(std::move(place));
    }
    if (!left.empty())
        return error{errc::usage,
                     "the source has no tablespace in \"" + left.begin()->first.string() + "\""};
    for (std::size_t i = 0; i < places.size(); ++i) {
        auto made = make_room(source.tablespaces[i], places[i]);
        if (made) continue;
        remove_growing_tablespaces(places);
        return std::move(made).error();
    }
    return places;
}

void remove_growing_tablespaces(const std::vector<tablespace_place>& places) {
    std::error_code ignored;
    for (const tablespace_place& place : places) fs::remove_all(place.growing(), ignored);
}

result<void> remove_half_tablespaces(const fs::path& copy) {
    std::error_code failed;
    const fs::path links = copy / "pg_tblspc";
    if (!fs::exists(links, failed)) return {};
    fs::directory_iterator it(links, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        std::error_code no_link;
        const fs::path target = fs::read_symlink(it->path(), no_link);
        if (no_link || target.filename() != growing_name) continue;
        fs::remove_all(target, failed);
        if (failed) return platform::path_error("remove directory", target, failed);
    }
    if (failed) return platform::path_error("read directory", links, failed);
    return {};
}

result<void> set_tablespaces_aside(const std::vector<tablespace_place>& places,
                                   const fs::path& data_directory) {
    std::error_code failed;
    for (const tablespace_place& place : places) {
        if (!place.replaces) continue;
        const auto used = server_folders(place.here);
        if (!used) return used.error();
        if (used->empty()) continue;
        const fs::path aside = free_name_inside(place.here);
        fs::create_directory(aside, failed);
        if (!failed) fs::permissions(aside, fs::perms::owner_all, failed);
        if (failed) return platform::path_error("create directory", aside, failed);
        for (const fs::path& folder : *used) {
            fs::rename(folder, aside / folder.filename(), failed);
            if (failed) return platform::path_error("rename directory", folder, failed);
        }
        if (auto done = point_link(link_of(data_directory, place.oid), aside); !done) return done;
        if (auto done = platform::sync_directory(place.here); !done) return done;
    }
    return {};
}

result<void> put_tablespaces_in_place(const std::vector<tablespace_place>& places,
                                      const fs::path& copy) {
    std::error_code failed;
    for (const tablespace_place& place : places) {
        const auto grown = server_folders(place.growing());
        if (!grown) return grown.error();
        for (const fs::path& folder : *grown) {
            fs::rename(folder, place.here / folder.filename(), failed);
            if (failed) return platform::path_error("rename directory", folder, failed);
        }
        if (auto done = point_link(link_of(copy, place.oid), place.here); !done) return done;
        fs::remove(place.growing(), failed);
        if (auto done = platform::sync_directory(place.here); !done) return done;
    }
    return {};
}

}  // namespace repld::postgres
