// The data of an earlier major version that an upgrade (R40) has left on a host. Every function
// blocks on the disk.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "postgres/format/member_mark.hpp"

namespace repld::postgres {

struct old_data {
    std::filesystem::path folder{};
    int version = 0;
    bool operator==(const old_data&) const = default;
};

// Directories "<name>.repld-old-*" beside each of the data directories, that are there now or were:
// of a version before `version`, with the mark of this very node. Other directories are left alone.
// Errors: io.
[[nodiscard]] result<std::vector<old_data>> find_old_data(
    const std::vector<std::filesystem::path>& data_directories, int version,
    const mark_owner& owner);

// Removes the data with their files in tablespaces, and their WAL on another disk. After an
// interruption find_old_data() finds them again. Errors: refused (a process works there), io.
[[nodiscard]] result<void> remove_old_data(const old_data& old);

}  // namespace repld::postgres
