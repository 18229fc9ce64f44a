// A server's files in the location of a tablespace.
#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

// Such as PG_15_202209061; the location may also hold those of other major versions. Empty if it
// cannot be read.
[[nodiscard]] std::vector<std::filesystem::path> own_directories_in(
    const std::filesystem::path& location, int major);

// A backup in tar files has no links in pg_tblspc. At its first start, PostgreSQL creates or
// replaces them as this file says.
inline constexpr const char* tablespace_map = "tablespace_map";
// The locations in that file, by OID. Empty if there is no such file.
[[nodiscard]] result<std::map<std::string, std::filesystem::path>> mapped_tablespaces(
    const std::filesystem::path& data_directory);

}  // namespace repld::postgres
