#include "postgres/server/control/unborn_timeline.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <fstream>
#include <optional>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// Every segment has its full size from the beginning. 0: the timeline has none; nothing: that is
// not certain.
std::optional<std::uint64_t> segment_size_on(const fs::path& wal, timeline_id timeline) {
    const std::string prefix = history_name(timeline).substr(0, 8);
    bool sure = true;
    std::error_code failed;
    for (fs::directory_iterator it(wal, failed), end; !failed && it != end; it.increment(failed)) {
        const std::string name = it->path().filename().string();
        if (name.size() != 24 || !name.starts_with(prefix)) continue;
        std::error_code unknown;
        const std::uint64_t size = fs::file_size(it->path(), unknown);
        if (!unknown && valid_segment_size(size)) return size;
        sure = false;
    }
    if (failed || !sure) return std::nullopt;
    return 0;
}

// A backup's WAL may still be to come.
bool is_backup(const fs::path& data_directory) {
    std::error_code failed;
    return fs::exists(data_directory / "backup_label", failed) || failed;
}

// From `offset` to the end of its page.
bool has_zeros_at(const fs::path& segment, std::uint64_t offset) {
    std::array<char, wal_page_size> page{};
    std::ifstream file(segment, std::ios::binary);
    const auto rest = static_cast<std::streamsize>(page.size() - offset % page.size());
    return file.seekg(static_cast<std::streamoff>(offset)) && file.read(page.data(), rest) &&
           std::all_of(page.begin(), page.end(), [](char c) { return c == 0; });
}

bool has_no_record(const fs::path& data_directory, timeline_id timeline) {
    const auto begin = timeline_begin(data_directory, timeline);
    if (!begin || !begin->valid()) return false;
    const fs::path wal = data_directory / "pg_wal";
    const auto found = segment_size_on(wal, timeline);
    if (!found) return false;
    const std::uint64_t size = *found;
    // Received for nothing: the node that has this timeline's WAL may be lost for good.
    if (size == 0) return !is_backup(data_directory);
    std::error_code failed;
    const fs::path first = wal / segment_name(segment_of(timeline, *begin, size), size);
    if (!fs::exists(first, failed)) return false;
    const auto end = find_end_of_wal(data_directory, {timeline, *begin}, size);
    if (end) return end->end <= *begin;
    // Not even the parent's WAL before it is there: the timeline begins at the start of a segment,
    // or a walreceiver, which gets that segment from its start, was cut off.
    return has_zeros_at(first, begin->value % size);
}

// Precondition: the timeline has no record. The parent's segment has all that this copy has, and
// may have more. Recovery prefers the copy as soon as the archive tells it of the timeline again.
result<void> drop_first_segment(const fs::path& data_directory, timeline_id timeline) {
    const fs::path wal = data_directory / "pg_wal";
    const auto history = timeline_history(data_directory, timeline);
    const std::uint64_t size = segment_size_on(wal, timeline).value_or(0);
    if (!history || history->empty() || size == 0) return {};
    const wal_position fork{history->back().timeline, history->back().end};
    const auto name_on = [&](timeline_id on) {
        return segment_name(segment_of(on, fork.end, size), size);
    };
    std::error_code failed;
    if (!fs::exists(wal / name_on(fork.timeline), failed) ||
        find_end_of_wal(data_directory, {timeline, fork.end}, size))
        return {};
    return platform::remove_file_durably(wal / name_on(timeline));
}

}  // namespace

result<timeline_id> newest_with_wal(const fs::path& data_directory) {
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    timeline_id newest = control->timeline;
    for (const timeline_id later : later_histories(data_directory, newest))
        if (!has_no_record(data_directory, later)) newest = later;
    return newest;
}

result<void> drop_unborn_timelines(const fs::path& data_directory) {
    timeline_id newest = newest_history(data_directory);
    if (newest == 0) return {};
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    const fs::path wal = data_directory / "pg_wal";
    bool removed = false;
    for (; newest > control->timeline && has_no_record(data_directory, newest);
         newest = newest_history(data_directory)) {
        if (auto gone = drop_first_segment(data_directory, newest); !gone) return gone;
        const fs::path path = wal / history_name(newest);
        if (::unlink(path.c_str()) != 0) return platform::path_error("remove file", path, errno);
        removed = true;
    }
    return removed ? platform::sync_directory(wal) : result<void>{};
}

result<bool> has_left_newest_timeline(const fs::path& data_directory, const control_data& control) {
    const timeline_id newest = newest_history(data_directory);
    if (newest <= control.timeline) return false;
    const auto history = timeline_history(data_directory, newest);
    if (!history) return history.error();
    // The checkpoint begins there, and recovery has to pass the end of a byte before the other one.
    const std::array<wal_position, 2> reached{
        wal_position{control.timeline, {control.checkpoint.value + 1}},
        wal_position{control.min_recovery_end_timeline, control.min_recovery_end}};
    return !std::all_of(reached.begin(), reached.end(), [&](const wal_position& point) {
        if (!point.end.valid() || point.timeline == newest) return true;
        return std::any_of(history->begin(), history->end(), [&](const auto& line) {
            return line.timeline == point.timeline && point.end <= line.end;
        });
    });
}

result<void> drop_left_timelines(const fs::path& data_directory, const control_data& control) {
    for (;;) {
        const auto left = has_left_newest_timeline(data_directory, control);
        if (!left) return left.error();
        if (!*left) return {};
        const fs::path file =
            data_directory / "pg_wal" / history_name(newest_history(data_directory));
        if (auto gone = platform::remove_file_durably(file); !gone) return gone;
    }
}

}  // namespace repld::postgres
