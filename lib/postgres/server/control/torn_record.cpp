#include "postgres/server/control/torn_record.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstring>
#include <string>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/observe/progress.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::postgres {
namespace {

// The first record of a timeline is small, so recovery normally passes a fork at once.
constexpr duration fork_patience = std::chrono::seconds(2);

// If the restart has not helped.
constexpr duration restart_interval = std::chrono::minutes(1);

// The end of a timeline at `end`, according to the newest history file.
std::optional<wal_position> fork_at(const std::filesystem::path& data_directory, lsn end) {
    const auto history = timeline_history(data_directory, newest_history(data_directory));
    if (!history) return std::nullopt;
    const auto line = std::ranges::find(*history, end, &timeline_switch::end);
    if (line == history->end()) return std::nullopt;
    return wal_position{line->timeline, end};
}

// A recycled segment has older pages, whose address differs.
result<bool> has_last_page(const std::filesystem::path& data_directory, const wal_segment& segment,
                           std::uint64_t size) {
    constexpr std::uint64_t address_offset = 8;  // xlp_pageaddr
    const std::uint64_t page = (segment.number + 1) * size - wal_page_size;
    std::uint64_t address = 0;
    const lsn from{page + address_offset};
    const auto bytes =
        read_wal(data_directory, {segment.timeline, from}, lsn{from.value + sizeof address}, size);
    if (!bytes && bytes.error().code != errc::refused) return bytes.error();
    if (bytes) std::memcpy(&address, bytes->data(), bytes->size());
    return address == page;
}

}  // namespace

result<forks_ahead> examine_forks(const std::filesystem::path& data_directory,
                                  const std::vector<timeline_entry>& branch, timeline_id reached) {
    if (reached == 0) {
        const auto control = stored_control_of(data_directory);
        if (!control) return control.error();
        reached = control->timeline;
    }
    forks_ahead found;
    const std::uint64_t size = stored_segment_size(data_directory);
    for (auto next = branch.begin(); size != 0 && next != branch.end() && next->parent >= reached;
         ++next) {
        const wal_segment old = segment_of(next->parent, next->fork, size);
        const auto has_later = [&](segment_number number) {
            return std::any_of(branch.begin(), next + 1, [&](const timeline_entry& each) {
                return lies_there(data_directory / "pg_wal" /
                                  segment_name({each.timeline, number}, size));
            });
        };
        // In this order, because an ordinary stream may bring both meanwhile.
        const bool has_next = has_later(old.number + 1);
        if (has_later(old.number)) continue;
        const auto full = has_last_page(data_directory, old, size);
        if (!full) return full.error();
        found.open.push_back({next->parent, next->fork});
        found.may_skip = found.may_skip || *full;
        found.has_skipped = found.has_skipped || (*full && has_next);
    }
    return found;
}

result<bool> has_skipped_fork(const std::filesystem::path& data_directory, timeline_id reached) {
    timeline_id child = newest_history(data_directory);
    if (child <= reached) return false;
    const auto history = timeline_history(data_directory, child);
    if (!history) return history.error();
    std::vector<timeline_entry> branch;
    for (auto left = history->rbegin(); left != history->rend(); ++left)
        branch.push_back({std::exchange(child, left->timeline), left->timeline, left->end});
    const auto forks = examine_forks(data_directory, branch, reached);
    if (!forks) return forks.error();
    return forks->has_skipped;
}

result<void> erase_torn_record(const std::filesystem::path& data_directory,
                               const wal_position& end) {
    const std::uint64_t segment_size = stored_segment_size(data_directory);
    if (segment_size == 0) return {};
    const std::string zeros(wal_page_size - end.end.value % wal_page_size, '\0');
    const auto rest =
        read_wal(data_directory, end, lsn{end.end.value + zeros.size()}, segment_size);
    if (!rest || *rest == zeros) return {};
    // Unlike find_end_of_wal(), this does not take a read error for the end of WAL.
    const auto valid = find_end_of_history(data_directory, end, end.timeline, segment_size);
    // After a WAL switch there may be no record near `end` at all.
    if (valid ? valid->end != end.end : valid.error().code != errc::refused) return {};
    // The archive must never be offered two contents under one name. No restore needs this segment:
    // that of the next timeline begins with the same WAL.
    const auto name = segment_name(segment_of(end.timeline, end.end, segment_size), segment_size);
    if (archive_state_of(data_directory, name) == archive_state::ready) {
        auto marked = set_archive_state(data_directory, name, archive_state::done);
        if (marked) marked = platform::sync_directory(data_directory / "pg_wal/archive_status");
        if (!marked) return marked;
    }
    return write_wal(data_directory, end, zeros, segment_size);
}

task<void> torn_record_watch::look(observation& seen, pid_t startup, std::string_view wait_event,
                                   boot_time deadline) {
    if (erased_ && seen.replay > erased_->end) forget();
    if (stall_ && (stall_->startup != startup || stall_->fork.end != seen.replay)) stall_.reset();
    // A restart would end the operator's pause.
    if (seen.replay_paused) stall_.reset();
    if (!stall_ && !seen.replay_paused && seen.receive > seen.replay && is_out_of_wal(wait_event)) {
        const auto fork = co_await server_.looking.run(
            async::job(fork_at, server_.settings.data_directory, seen.replay), until(deadline));
        const boot_time due = platform::boot_now() + fork_patience;
        if (fork && *fork)
            stall_ = {startup, **fork, left_in_place_ ? due : std::max(due, not_before_)};
    } else if (stall_ && is_out_of_wal(wait_event) && passed(stall_->due)) {
        // R52: one restart is tried without the edit. It helps if the next timeline has arrived.
        stall_->confirmed = !left_in_place_ || server_.settings.file_edits();
        if (!stall_->confirmed) {
            // A walreceiver that waits for WAL in vain may show "streaming".
            seen.core.streaming = false;
            seen.core.fault = error_kind::edit_withheld;
            seen.core.reason =
                "replay is stuck at an incomplete WAL record, and file_edits is off; run \"replctl "
                "cluster settings file_edits on\" to let repld remove the record";
        }
    }
    // R52: no restart is coming, and a promotion would end recovery at the fork.
    if (stall_ && left_in_place_ && !is_stuck() && seen.core.position &&
        seen.core.position->timeline > stall_->fork.timeline) {
        seen.core.position.reset();
        seen.core.position_unknown = "replay is stuck at an incomplete WAL record";
    }
    if (is_stuck())
        seen.core.start_again = fmt::format(
            "replay is waiting for the rest of a WAL record ({}) that the former primary never "
            "completed",
            to_string(stall_->fork));
}

std::optional<wal_position> torn_record_watch::take() {
    if (is_stuck()) {
        erased_ = stall_->fork;
        left_in_place_ = !server_.settings.file_edits();
        not_before_ = platform::boot_now() + restart_interval;
    }
    stall_.reset();
    return passed(not_before_) ? std::nullopt : erased_;
}

}  // namespace repld::postgres
