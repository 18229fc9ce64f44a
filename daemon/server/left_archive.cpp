#include "server/left_archive.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>

#include "node/damage_record.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "server/archived_copy.hpp"

namespace repld {
namespace {

constexpr duration left_pause_min = std::chrono::seconds(2);
constexpr duration left_pause_max = std::chrono::minutes(2);
constexpr duration left_probe_limit = std::chrono::seconds(10);
// So many segments without a commit are taken to be followed by one.
constexpr unsigned left_segments_max = 16;
// The search looks past one missing segment.
constexpr unsigned left_misses_max = 2;

bool is_commit_record(const postgres::wal_record& record) {
    constexpr std::uint8_t transaction_manager = 1;
    constexpr unsigned operation_mask = 0x70;
    constexpr unsigned commit_prepared = 0x30;
    const unsigned operation = record.info & operation_mask;
    return record.manager == transaction_manager &&
           (operation == 0 || operation == commit_prepared);
}

// `other`: the file has a commit from `from` on. `half`: it has no record, like an error page.
result<archived_copy> judge_left(wal_position from, std::uint64_t size,
                                 const std::filesystem::path& got) {
    const platform::unique_fd file(::open(got.c_str(), O_RDONLY | O_CLOEXEC));
    const postgres::wal_pages pages = [&](lsn at, postgres::wal_page& into) {
        return at.value / size == from.end.value / size &&
               ::pread(file.get(), into.data(), into.size(), static_cast<off_t>(at.value % size)) ==
                   ssize_t{postgres::wal_page_size};
    };
    archived_copy found = archived_copy::half;
    postgres::read_records(pages, from, size, [&](const postgres::wal_record& record) {
        const bool is_left = record.start >= from.end && is_commit_record(record);
        found = is_left ? archived_copy::other : archived_copy::same;
        return !is_left;
    });
    return found;
}

}  // namespace

void left_archive::add_jobs(scheduler& jobs) {
    job_ = jobs.add({.name = "archived WAL left behind",
                     .interval = [this] { return open_ ? pause_ : job::never; },
                     .runs_at_start = false,
                     .run = [this] { return search(); }});
}

void left_archive::promoted(timeline_id timeline, wal_position fork, lsn known) {
    open_ = promotion{timeline, fork, known};
    pause_ = left_pause_min;
    job_.wake();
}

void left_archive::record(const promotion& of) {
    context_.events.damage.raise(
        {.kind = api::damage_kind::archive_left,
         .subject = std::to_string(of.timeline),
         .timeline = of.fork.timeline,
         .text = fmt::format("timeline {} began at {}, but the archive has later WAL of timeline "
                             "{}, whose commits the cluster lacks",
                             of.timeline, to_string(of.fork.end), of.fork.timeline),
         .hint = fmt::format("To get those rows, run \"replctl cluster restore --inspect --to "
                             "latest --timeline {}\". Then run \"replctl cluster settings "
                             "gap_acknowledged {}\".",
                             of.fork.timeline, of.timeline)});
}

// Nothing: the archive has not answered.
task<std::optional<bool>> left_archive::has_later_commit(promotion of, std::string command) {
    const std::uint64_t size = last_.wal_segment_size;
    postgres::wal_segment segment = postgres::segment_of(of.fork.timeline, of.fork.end, size);
    // restore_command fails alike for a missing file and in an outage.
    std::vector<std::string> known{
        postgres::segment_name({segment.timeline, segment.number - 1}, size),
        postgres::history_name(of.timeline)};
    if (segment.timeline > 1) known.push_back(postgres::history_name(segment.timeline));
    const auto answers =
        co_await archive_answers(server_, command, std::move(known), left_probe_limit);
    for (unsigned seen = 0, misses = 0; misses < left_misses_max; ++segment.number) {
        const lsn start = postgres::segment_start(segment.number, size);
        copy_judge judge = std::bind_front(
            judge_left, wal_position{segment.timeline, std::max(start, of.fork.end)}, size);
        const examined_copy found = co_await examine_archived(
            server_, command, postgres::segment_name(segment, size), size, std::move(judge));
        if (found.is == archived_copy::other) co_return true;
        if (found.is == archived_copy::same) {
            if (++seen == left_segments_max) co_return true;
            continue;
        }
        // The former primary has archived it, and nothing shows that it has no commit.
        if (start < of.known) co_return true;
        const bool is_missing = found.absent || found.is == archived_copy::half;
        if (!is_missing || !answers.value_or(false)) co_return std::nullopt;
        ++misses;
    }
    co_return false;
}

task<void> left_archive::search() {
    if (!open_) co_return;
    const promotion of = *open_;
    pause_ = std::min(2 * pause_, left_pause_max);
    if (last_.lacks_restore_command()) co_return open_.reset();
    if (!last_.has_restore_command() || last_.wal_segment_size == 0) co_return;
    const auto found = co_await has_later_commit(of, last_.parameters->restore_command);
    if (!found) co_return;
    if (*found) record(of);
    if (open_ && open_->timeline == of.timeline) open_.reset();
}

}  // namespace repld
