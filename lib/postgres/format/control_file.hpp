// The fields of pg_control that can be read without pg_controldata.
#pragma once

#include <cstdint>
#include <filesystem>

#include "core/result.hpp"
#include "core/types.hpp"

namespace repld::postgres {

enum class cluster_state_on_disk {
    starting_up,
    shut_down,              // cleanly, as a primary
    shut_down_in_recovery,  // cleanly, as a standby
    shutting_down,
    in_crash_recovery,
    in_archive_recovery,  // a standby that runs, or ran when the host died
    in_production         // a primary that runs, or ran when it died
};

// The first field of global/pg_control, which is the same in every version. Read without another
// program. Errors: corrupt (too short, or not followed by a known server version), io. Blocks on
// the disk.
[[nodiscard]] result<std::uint64_t> stored_system_identifier(
    const std::filesystem::path& data_directory);

// The part of pg_control that lies at the same place in every version from 13 to 18.
struct stored_control {
    cluster_state_on_disk state = cluster_state_on_disk::starting_up;
    lsn checkpoint{};
    timeline_id timeline = 0;  // of the checkpoint
    bool operator==(const stored_control&) const = default;
};
// Read without another program, for a server that does not run. Errors: corrupt, io. Blocks on the
// disk.
[[nodiscard]] result<stored_control> stored_control_of(const std::filesystem::path& data_directory);

// Errors: corrupt, io. Blocks on the disk.
[[nodiscard]] result<std::uint64_t> stored_wal_segment_size(
    const std::filesystem::path& data_directory);

}  // namespace repld::postgres
