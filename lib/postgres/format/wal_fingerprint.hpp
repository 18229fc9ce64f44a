// Identifies one WAL record by its content. Another history may reach the same position, but not
// with the same record. Functions that take a path block on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "core/result.hpp"
#include "core/types.hpp"

namespace repld::postgres {

struct wal_fingerprint {
    timeline_id timeline = 0;
    lsn start{};
    lsn end{};
    std::uint32_t checksum = 0;
    bool operator==(const wal_fingerprint&) const = default;
};

// One line without its newline: timeline, start, end and checksum.
[[nodiscard]] std::string encode(const wal_fingerprint& record);
[[nodiscard]] std::optional<wal_fingerprint> parse_fingerprint(std::string_view text);

// The last complete record in pg_wal that ends at `position` or before it. It is on disk when this
// returns. Errors: refused (there is none), corrupt, io.
[[nodiscard]] result<wal_fingerprint> last_record_up_to(const std::filesystem::path& data_directory,
                                                        const wal_position& position);

// True if a primary on that timeline has certainly never written the record. False: it has, or it
// has recycled that WAL. Errors: corrupt, io.
[[nodiscard]] result<bool> lacks_record(const std::filesystem::path& data_directory,
                                        const wal_fingerprint& record);

}  // namespace repld::postgres
