#include "core/standby_progress.hpp"

#include <algorithm>

#include "core/rules.hpp"

namespace repld {

namespace {

constexpr duration admission_wait = std::chrono::milliseconds(500);
// Flush positions move in steps, so a shorter measurement could overstate the rate.
constexpr duration rate_window = std::chrono::milliseconds(200);
// The limit grows by this fraction of the time for which the backlog has been steady.
constexpr int steady_share = 4;

}  // namespace

void flush_progress::see(lsn flushed, lsn end, boot_time at, duration waited) {
    const bool first = seen_at_ == boot_time{};
    const bool moved = first || flushed > flushed_;
    stalled_ = flushed < end && !moved && owes_since_;
    if (flushed >= end)
        owes_since_.reset();
    else if (!stalled_)
        owes_since_ = first ? at : std::max(seen_at_, at - waited);
    // A new connection shows no position at first; the old one after that is no progress.
    if (flushed.valid()) flushed_ = flushed;
    seen_at_ = at;
}

void reach_watch::see(lsn reached, lsn end, boot_time at) {
    reached_earlier_ = reached_;
    if (reached < owed_) return;
    reached_ = reached >= end ? at : since_;
    owed_ = end;
    since_ = at;
}

bool flush_progress::silent_for(duration limit) const {
    return stalled_ && seen_at_ - *owes_since_ >= limit;
}

void backlog_watch::see(lsn flushed, lsn end, boot_time at) {
    using seconds = std::chrono::duration<double>;
    constexpr double day = 24 * 3600;
    if (!base_ || flushed < base_->flushed) {
        base_ = {flushed, at};
    } else if (at - base_->at >= rate_window && flushed > base_->flushed) {
        bytes_per_second_ = static_cast<double>(flushed.value - base_->flushed.value) /
                            seconds(at - base_->at).count();
        base_ = {flushed, at};
    }
    const std::uint64_t backlog = end > flushed ? end.value - flushed.value : 0;
    time_to_flush_.reset();
    if (backlog == 0) {
        time_to_flush_ = duration::zero();
    } else if (bytes_per_second_ > 0) {
        const seconds estimate(std::min(day, static_cast<double>(backlog) / bytes_per_second_));
        // Time without progress is added, because the rate is only measured when it moves.
        time_to_flush_ = std::chrono::duration_cast<duration>(estimate) +
                         (flushed == base_->flushed ? at - base_->at : duration::zero());
    }
    if (backlog > highest_ || (time_to_flush_ && *time_to_flush_ <= admission_wait)) {
        lowest_ = highest_ = backlog;
        steady_since_ = at;
    } else if (backlog < lowest_) {
        lowest_ = backlog;
        steady_since_ = at;
    }
    steady_for_ = at - steady_since_;
}

bool backlog_watch::has_caught_up(duration longest) const {
    const duration extra = in_force(rule::pace_admits) ? steady_for_ / steady_share : duration();
    const duration limit = std::max(admission_wait, std::min(longest, admission_wait + extra));
    return time_to_flush_ && *time_to_flush_ <= limit;
}

}  // namespace repld
