// The part of the new data that a standby with the old tables needs after a major upgrade (R40):
// all files that pg_upgrade did not link, and for each linked file its name in the old data. It is
// one file, written before the new server starts and changes the originals.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

#include "core/result.hpp"
#include "core/time.hpp"
#include "core/upgrade.hpp"

namespace repld::postgres {

// The seed lies in the old data directory, which is removed when nobody needs it any more.
inline constexpr const char* seed_name = "repld.seed";

struct seed_head {
    std::uint64_t system_identifier = 0;  // of the new data
    timeline_id timeline = 0;
    lsn redo{};  // from there on a standby needs all WAL
    stopped_server old{};
    bool operator==(const seed_head&) const = default;
};

// The first line of the file, without its end. Pure. decode: corrupt where a field is missing or
// wrong, or the format is a later one.
[[nodiscard]] std::string encode(const seed_head& head);
[[nodiscard]] result<seed_head> decode_seed_head(std::string_view line);

// All others block on the disk.

// The time at which a server stopped: it has written no table since then. Nanoseconds of the file
// system's time. Errors: io.
using file_moment = std::int64_t;
[[nodiscard]] result<file_moment> stopped_at(const std::filesystem::path& data_directory);

// `place`: the new data directory, `old`: the one that pg_upgrade has linked files of, `stopped`:
// when its last server of before had stopped. Not synced: each piece has a checksum. Precondition:
// no server runs on either before this has returned or `until` has passed: a seed that is not
// complete by then never will be. Errors: refused (it would be too large, or takes longer; a linked
// file was written since, perhaps by a worker of an extension under pg_upgrade, and no standby has
// that), io. Then there is no file.
[[nodiscard]] result<void> write_seed(const std::filesystem::path& place,
                                      const std::filesystem::path& old, file_moment stopped,
                                      const seed_head& head, boot_time until);
[[nodiscard]] result<void> drop_seed(const std::filesystem::path& old);

// Errors: refused (there is none), corrupt, io.
[[nodiscard]] result<seed_head> read_seed_head(const std::filesystem::path& old);
// Some bytes from there on; empty: no more. Errors: io.
[[nodiscard]] result<std::string> read_seed(const std::filesystem::path& old, std::uint64_t from);

}  // namespace repld::postgres
