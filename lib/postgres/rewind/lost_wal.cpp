#include "postgres/rewind/lost_wal.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <memory>
#include <system_error>

#include "async/disk_worker.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/rewind/rewind_run.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr duration count_limit = std::chrono::seconds(60);

}  // namespace

std::string describe(const lost_wal& lost) {
    std::string text = lost.counted ? fmt::format("losing {} transactions in {} bytes of WAL",
                                                  lost.transactions, lost.bytes)
                                    : "losing an unknown number of transactions";
    if (lost.counted && lost.incomplete)
        text = fmt::format(
            "losing at least {} transactions in {} bytes of WAL (some of the WAL is missing or "
            "unreadable)",
            lost.transactions, lost.bytes);
    if (!lost.aside.empty())
        text += fmt::format(R"(; the WAL is saved in "{}")", lost.aside.string());
    for (const std::string& name : lost.pruned)
        text += fmt::format(R"(; the older copy "{}" was removed)", name);
    return text;
}

void check_for_gap(lost_wal& lost, lsn fork, lsn end) {
    // A standby may have received the beginning of one more record.
    if (!lost.counted || fork.value + lost.bytes + wal_page_size >= end.value) return;
    lost.incomplete = true;
    lost.bytes = end.value - fork.value;
}

task<lost_wal> count_lost_wal(local_server& server, wal_fork fork, timeline_id last,
                              boot_time deadline) {
    const fs::path data = server.settings().data_directory;
    const boot_time end_of_count = std::min(deadline, platform::boot_now() + count_limit);
    lost_wal lost;
    lsn end = fork.fork;
    // If WAL is archived, a promotion renames the segment with the switch to .partial and begins
    // the next timeline with a copy of it.
    std::optional<lsn> passed_over;
    for (timeline_id t = fork.timeline; t <= last; ++t) {
        lsn begin = fork.fork;
        if (t != fork.timeline) {
            // Timelines in between that are not this server's own have no history file here.
            auto own = co_await server.read_disk(async::job(timeline_begin, data, t), file_limit);
            if (!own || *own < fork.fork) continue;
            begin = passed_over.value_or(*own);
            if (!passed_over && end.value + wal_page_size < own->value) lost.incomplete = true;
        }
        auto counted = co_await count_wal(data / "pg_wal", wal_position{t, begin},
                                          fork.segment_size, until(end_of_count));
        if (!counted) co_return lost;
        // There must be WAL of its own, or nothing would be lost. So it could not be read.
        if (t == last && !counted->end.valid()) co_return lost;
        passed_over = counted->missing ? std::optional(begin) : std::nullopt;
        lost.transactions += counted->commits;
        end = std::max(end, counted->end);
    }
    lost.counted = true;
    lost.bytes = end.value - fork.fork.value;
    co_return lost;
}

task<lost_wal> set_lost_wal_aside(local_server& server, lsn fork, wal_position own,
                                  fs::path directory, duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    const fs::path data = server.settings().data_directory;
    auto control =
        co_await read_control_data(server.settings().bin_directory, data, until(deadline));
    if (!control) co_return lost_wal{};
    const wal_fork where{own.timeline, fork, control->wal_segment_size};
    lost_wal lost = co_await count_lost_wal(server, where, own.timeline, deadline);
    check_for_gap(lost, fork, own.end);
    std::function<result<lost_wal>()> save = [data, where, directory, lost]() mutable {
        lost.aside = save_divergent_wal(data, where, directory).value_or(fs::path());
        if (!lost.aside.empty()) lost.pruned = prune_divergent_wal(lost.aside);
        return result<lost_wal>(lost);
    };
    const auto saved = co_await server.read_disk(std::move(save), until(deadline));
    co_return saved.value_or(lost);
}

}  // namespace repld::postgres
