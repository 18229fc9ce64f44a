// Validates the records in a WAL segment file. Every function blocks on the disk.
#pragma once

#include <cstdint>
#include <filesystem>

#include "core/types.hpp"

namespace repld::postgres {

struct segment_contents {
    lsn start{};                    // according to its first page
    std::uint64_t valid_bytes = 0;  // recovery reads nothing after them
    bool complete = false;          // recovery would go on to the next segment
};

// A record that continues in the next segment is checksummed only if `following` is that file. An
// unreadable file, or one of another kind, has no valid bytes.
[[nodiscard]] segment_contents check_segment(const std::filesystem::path& file,
                                             const std::filesystem::path& following = {});

}  // namespace repld::postgres
