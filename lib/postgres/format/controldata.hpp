// The content of pg_control, read through pg_controldata, so that one parser works for servers 13
// to 18; and the versions of a data directory and of server programs.
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <string_view>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/format/control_file.hpp"

namespace repld::postgres {

struct control_data {
    std::uint32_t pg_control_version = 0;  // 1300: servers 13 to 16
    std::uint64_t system_identifier = 0;
    cluster_state_on_disk state = cluster_state_on_disk::starting_up;
    lsn checkpoint{};  // start of the latest checkpoint record
    lsn redo{};
    timeline_id timeline = 0;  // of the latest checkpoint
    timeline_id previous_timeline = 0;
    lsn min_recovery_end{};  // invalid except on a standby or a backup
    timeline_id min_recovery_end_timeline = 0;
    lsn backup_start{};  // valid until a base backup or a rewound server is consistent
    bool wal_log_hints = false;
    std::uint32_t data_checksum_version = 0;  // 0: off
    std::uint64_t wal_segment_size = 0;       // bytes
    // The limits of the primary whose WAL was replayed last, by the names of the settings. A
    // standby with a lower value stops replaying.
    std::map<std::string, std::int64_t> primary_limits{};
};

[[nodiscard]] const char* to_string(
    cluster_state_on_disk state) noexcept;  // pg_controldata's words

// Parses pg_controldata's output with LC_ALL=C. Pure. Error: corrupt; it names the line that is
// missing or wrong, or says that the control file's checksum does not match.
[[nodiscard]] result<control_data> parse_control_data(std::string_view text);

// Errors: timed_out, io (the program did not start or failed; the detail has its output), corrupt.
[[nodiscard]] task<result<control_data>> read_control_data(std::filesystem::path bin_directory,
                                                           std::filesystem::path data_directory,
                                                           duration limit);

// Major version from PG_VERSION. Errors: refused (there is no such file), corrupt, io.
[[nodiscard]] result<int> data_directory_version(const std::filesystem::path& data_directory);

// Major version from "postgres --version". Errors: timed_out, io, protocol (not understood).
[[nodiscard]] task<result<int>> server_programs_version(std::filesystem::path bin_directory,
                                                        duration limit);
[[nodiscard]] result<int> parse_program_version(std::string_view text);

}  // namespace repld::postgres
