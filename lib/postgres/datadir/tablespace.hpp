// A server's files in the location of a tablespace.
#pragma once

#include <filesystem>
#include <vector>

namespace repld::postgres {

// Such as PG_15_202209061; the location may also hold those of other major versions. Empty if it
// cannot be read.
[[nodiscard]] std::vector<std::filesystem::path> own_directories_in(
    const std::filesystem::path& location, int major);

}  // namespace repld::postgres
