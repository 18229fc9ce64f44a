// Validates the records in a WAL segment file. Every function blocks on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string_view>

#include "core/types.hpp"

namespace repld::postgres {

// XLogLongPageHeaderData. Only the first page of a segment has the last three fields.
struct segment_header {
    std::uint16_t magic = 0;
    std::uint16_t flags = 0;
    std::uint32_t timeline = 0;
    std::uint64_t address = 0;
    std::uint32_t continued_bytes = 0;
    std::uint64_t system_identifier = 0;
    std::uint32_t segment_size = 0;
    std::uint32_t page_size = 0;
};

struct segment_contents {
    lsn start{};                    // according to its first page
    std::uint64_t valid_bytes = 0;  // recovery reads nothing after them
    bool complete = false;          // recovery would go on to the next segment
};

// Whether it begins like a history file or a segment, as `name` says it should. A command such as
// curl succeeds with an error page.
[[nodiscard]] bool is_wal_file(const std::filesystem::path& file, std::string_view name);

// A record that continues in the next segment is checksummed only if `following` is that file. An
// unreadable file, or one of another kind, has no valid bytes.
[[nodiscard]] segment_contents check_segment(const std::filesystem::path& file,
                                             const std::filesystem::path& following = {});

}  // namespace repld::postgres
