// The reports in the state directory: lost/ID.json and lost/ID.rows, readable by their owner only.
// Every function blocks on the disk. Errors: io.
#pragma once

#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "api/lost.hpp"
#include "core/time.hpp"

namespace repld::lost {

// For writing or syncing the rows, which may be as large as lost_rows_max_size.
inline constexpr duration report_write_limit = std::chrono::seconds(60);

[[nodiscard]] inline std::filesystem::path report_directory(const std::filesystem::path& state) {
    return state / "lost";
}

// Errors: also refused (there is none), corrupt, protocol.
[[nodiscard]] result<api::lost_report> read_report(const std::filesystem::path& directory,
                                                   const std::string& id);
// Syncs the first rows_bytes of the rows, discards the rest, then replaces the summary.
[[nodiscard]] result<void> write_report(const std::filesystem::path& directory,
                                        const api::lost_report& report);
[[nodiscard]] result<void> write_rows(const std::filesystem::path& directory, const std::string& id,
                                      std::uint64_t offset, const std::string& lines);
// How many bytes of rows fit, leaving most of the free space to the cluster state.
[[nodiscard]] result<std::uint64_t> room_for_rows(const std::filesystem::path& directory);

// Removes the reports that are older than `retention` and not `kept`, and returns the IDs of the
// others.
[[nodiscard]] result<std::vector<std::string>> expire_reports(
    const std::filesystem::path& directory, duration retention,
    const std::set<std::string>& kept = {});
// Errors: also refused (there is no such report).
[[nodiscard]] result<api::lost_file_response> read_report_file(
    const std::filesystem::path& directory, const api::lost_file_request& wanted);

}  // namespace repld::lost
