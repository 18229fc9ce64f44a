// Tablespaces of a copy that grows beside a running server. The folder PG_<version> in a location
// belongs to one server. The copy's grows in "<location>/repld-clone". Then it takes the place of
// the old one, which moves to "<location>/repld-old-<n>.DS_Store". Nothing is overwritten, and a
// data directory never points to files of another server. Between a rename and the next link it
// points to none. Every function blocks on the disk.
#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"
#include "postgres/clone/clone_source.hpp"

namespace repld::postgres {

// True if the server of this data directory uses tablespaces, and also if that cannot be
// determined.
[[nodiscard]] bool has_tablespaces(const std::filesystem::path& data_directory);

// Creates a new link and renames it into place, so that there is a link at every moment. Errors:
// io.
[[nodiscard]] result<void> point_link(const std::filesystem::path& link,
                                      const std::filesystem::path& target);

// Source's location -> location here, as pg_basebackup's --tablespace-mapping.
using tablespace_mapping = std::map<std::filesystem::path, std::filesystem::path>;

// "OLD=NEW", a '=' in a path written as '\='. Errors: usage.
[[nodiscard]] result<std::pair<std::filesystem::path, std::filesystem::path>> parse_mapping(
    std::string_view text);

struct tablespace_place {
    std::string oid{};
    std::filesystem::path source{};  // its location at the source
    std::filesystem::path here{};
    bool replaces = false;  // the old data directory has files there
    [[nodiscard]] std::filesystem::path growing() const { return here / "repld-clone"; }
    bool operator==(const tablespace_place&) const = default;
};

// Chooses the place of each tablespace: the mapped one; else the one in the data directory that is
// replaced (`own`: it is of the same cluster); else the source's. Creates the folders, and removes
// the leftovers of an earlier clone in them. Errors: usage (a mapping for something that is no
// tablespace, a path that is not absolute or lies in the data directory), refused (files of another
// server lie there, too little room), io.
[[nodiscard]] result<std::vector<tablespace_place>> make_room_for_tablespaces(
    const clone_source& source, const tablespace_mapping& mapping,
    const std::filesystem::path& data_directory, bool own);

// Call this after a failed copy. The next clone removes the files that cannot be removed now.
void remove_growing_tablespaces(const std::vector<tablespace_place>& places);

// Removes the folders that pg_tblspc of a half copy points to, if a clone of repld's made them.
// Errors: io.
[[nodiscard]] result<void> remove_half_tablespaces(const std::filesystem::path& copy);

// Precondition of both: no server runs on the data directory. The old one stays complete and may be
// started wherever it lies. Both may be called again after an error. Errors: io.
[[nodiscard]] result<void> set_tablespaces_aside(const std::vector<tablespace_place>& places,
                                                 const std::filesystem::path& data_directory);
[[nodiscard]] result<void> put_tablespaces_in_place(const std::vector<tablespace_place>& places,
                                                    const std::filesystem::path& copy);

}  // namespace repld::postgres
