#include "postgres/server/observe/progress.hpp"

#include <algorithm>
#include <charconv>

namespace repld::postgres {
namespace {

constexpr std::uint64_t io_page_bytes = 8192;
constexpr std::size_t segment_name_length = 24;
// A shorter measurement would take a hiccup of the disk for its speed.
constexpr duration rate_window_least = std::chrono::seconds(1);
constexpr duration rate_window_half = std::chrono::seconds(5);
constexpr double assumed_bytes_per_second = 64.0 * 1024 * 1024;
constexpr double replay_seconds_max = 30.0 * 24 * 3600;

std::uint64_t io_counter(std::string_view text, std::string_view key) {
    std::uint64_t value = 0;
    if (const auto at = text.find(key); at != std::string_view::npos)
        std::from_chars(text.data() + at + key.size(), text.data() + text.size(), value);
    return value;
}

bool takes_part(server_role role, server_work work) {
    switch (work) {
        case server_work::promotion:
            return role == server_role::startup || role == server_role::summarizer;
        case server_work::recovery:
            return role == server_role::startup || role == server_role::checkpointer;
        case server_work::shutdown:
            return role == server_role::checkpointer || role == server_role::archiver;
    }
    return false;
}

bool has_advanced(const process_activity& before, const process_activity& now) {
    if (!before.segment.empty() && now.segment > before.segment) return true;
    // Less than a page is a line in the log, or a wake-up.
    if (now.bytes_written >= before.bytes_written + io_page_bytes) return true;
    if (now.role == server_role::summarizer)
        return now.bytes_read >= before.bytes_read + io_page_bytes;
    // Recovery that waits for WAL reads the last page again at every retry.
    if (before.idle || now.idle) return false;
    // fsync() moves no bytes, but sleeps again for each request that the disk completes.
    return now.bytes_read > before.bytes_read || (now.in_disk_wait && now.sleeps > before.sleeps);
}

// A promotion resumes replay, ignores the delay and ends conflicting sessions, so these waits say
// nothing about its speed.
bool is_held_back(std::string_view wait_event) {
    return wait_event == "RecoveryPause" || wait_event == "RecoveryApplyDelay" ||
           wait_event == "relation" || wait_event.starts_with("RecoveryConflict") ||
           wait_event == "BufferPin" || wait_event == "BufferCleanup";
}

}  // namespace

bool is_out_of_wal(std::string_view wait_event) {
    return wait_event == "RecoveryWalStream" || wait_event == "RecoveryRetrieveRetryInterval";
}

bool has_role(const server_activity& sample, server_role role) {
    return std::any_of(sample.begin(), sample.end(), [&](const auto& p) { return p.role == role; });
}

void parse_io_counters(std::string_view text, process_activity& into) {
    into.bytes_read = io_counter(text, "rchar: ");
    into.bytes_written = io_counter(text, "wchar: ");
}

std::string segment_in_title(std::string_view title) {
    const std::string_view words = short_title(title);
    const std::string_view last = words.substr(words.rfind(' ') + 1);
    const bool is_name = last.size() == segment_name_length &&
                         last.find_first_not_of("0123456789ABCDEF") == std::string_view::npos;
    return is_name ? std::string(last) : std::string();
}

std::string work_meter::segment() const {
    const auto startup = std::ranges::find(last_, server_role::startup, &process_activity::role);
    return startup != last_.end() && !startup->idle ? startup->segment : std::string();
}

bool work_meter::advanced(server_work work, server_activity sample) {
    bool any = false;
    std::erase_if(sample, [&](const process_activity& p) { return !takes_part(p.role, work); });
    for (process_activity& now : sample) {
        const auto before = std::find_if(last_.begin(), last_.end(), [&](const auto& p) {
            return p.pid == now.pid && p.start_ticks == now.start_ticks;
        });
        if (before == last_.end()) continue;
        any = any || has_advanced(*before, now);
        // Some file systems sleep interruptibly in fsync(). PostgreSQL's own polls are shorter than
        // a sample, except in a recovery conflict.
        now.blocked =
            !now.idle && now.sleeps == before->sleeps && now.role != server_role::archiver;
        any = any ||
              (before->blocked && now.sleeps > before->sleeps && work != server_work::promotion);
        // Retries alternate between two names.
        now.segment = std::max(now.segment, before->segment);
    }
    last_ = std::move(sample);
    return any;
}

duration replay_estimator::estimate(const sample& now) {
    using seconds = std::chrono::duration<double>;
    const bool caught_up = now.replayed >= received_;
    received_ = now.received;
    if (now.received <= now.replayed || is_out_of_wal(now.wait_event)) {
        from_.reset();
        return duration::zero();
    }
    const point here{now.at, now.replayed};
    if (!from_ || caught_up || now.replayed < from_->replayed || is_held_back(now.wait_event)) {
        from_ = next_from_ = here;
    } else if (now.at - next_from_.at >= rate_window_half) {
        from_ = next_from_;
        next_from_ = here;
    }
    double rate = assumed_bytes_per_second;
    if (const duration window = now.at - from_->at; window >= rate_window_least) {
        const auto replayed = std::max(now.replayed.value - from_->replayed.value, io_page_bytes);
        rate = static_cast<double>(replayed) / seconds(window).count();
    }
    const double needed = static_cast<double>(now.received.value - now.replayed.value) / rate;
    return std::chrono::duration_cast<duration>(seconds(std::min(needed, replay_seconds_max)));
}

}  // namespace repld::postgres
