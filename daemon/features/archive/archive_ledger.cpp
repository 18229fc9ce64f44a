#include "features/archive/archive_ledger.hpp"

#include <algorithm>
#include <limits>
#include <utility>

namespace repld {
namespace {

// Beyond this a report is so old that a search costs less than verifying each segment.
constexpr postgres::segment_number unreported_segments_max = 256;
constexpr postgres::segment_number unfetched_segments_max = 2000;
constexpr std::size_t filled_ranges_max = 16;
constexpr std::size_t searched_forks_max = 8;
// The observed end of WAL may be older than the archiver's statistics.
constexpr duration doubt_lasts = std::chrono::seconds(10);
constexpr duration archiver_patience = std::chrono::seconds(40);
constexpr duration archiver_patience_max = std::chrono::minutes(5);

api::segment_set within(const api::segment_set& set, const recovery_path& path) {
    api::segment_set kept;
    for (const api::segment_range& range : set)
        if (const api::segment_range* leg = path.leg_of(range.timeline))
            add_segments(kept, {range.timeline, range.begin, std::min(range.end, leg->end)});
    return kept;
}

}  // namespace

bool has_segment(const api::segment_set& set, postgres::wal_segment segment) {
    return std::ranges::any_of(set, [&](const api::segment_range& range) {
        return range.timeline == segment.timeline && range.begin <= segment.number &&
               segment.number < range.end;
    });
}

void add_segments(api::segment_set& set, api::segment_range range) {
    if (range.begin >= range.end) return;
    std::erase_if(set, [&](const api::segment_range& other) {
        if (other.timeline != range.timeline || other.end < range.begin || range.end < other.begin)
            return false;
        range = {range.timeline, std::min(range.begin, other.begin),
                 std::max(range.end, other.end)};
        return true;
    });
    set.insert(std::ranges::upper_bound(set, range), range);
}

void remove_segments(api::segment_set& set, api::segment_range range) {
    for (const api::segment_range& old : std::exchange(set, {})) {
        if (old.timeline != range.timeline) add_segments(set, old);
        add_segments(set, {old.timeline, old.begin, std::min(old.end, range.begin)});
        add_segments(set, {old.timeline, std::max(old.begin, range.end), old.end});
    }
}

recovery_path::recovery_path(const std::vector<postgres::timeline_switch>& history,
                             timeline_id last, std::uint64_t segment_size)
    : segment_size_(segment_size) {
    postgres::segment_number begin = 0;
    for (const postgres::timeline_switch& left : history) {
        legs_.push_back({left.timeline, begin, left.end.value / segment_size});
        begin = legs_.back().end;
    }
    legs_.push_back({last, begin, std::numeric_limits<postgres::segment_number>::max()});
}

const api::segment_range* recovery_path::leg_of(timeline_id timeline) const {
    const auto found = std::ranges::find(legs_, timeline, &api::segment_range::timeline);
    return found == legs_.end() ? nullptr : &*found;
}

postgres::wal_segment recovery_path::segment(postgres::segment_number number) const {
    return {std::ranges::upper_bound(legs_, number, {}, &api::segment_range::end)->timeline,
            number};
}

std::string recovery_path::name(postgres::segment_number number) const {
    return postgres::segment_name(segment(number), segment_size_);
}

bool recovery_path::includes(const std::string& file) const {
    if (const auto timeline = postgres::parse_history_name(file))
        return leg_of(*timeline) != nullptr;
    const auto parsed = postgres::parse_segment_name(file, segment_size_);
    return parsed && segment(parsed->number) == *parsed;
}

void recovery_path::add_to(api::segment_set& set, postgres::segment_number begin,
                           postgres::segment_number end) const {
    for (const api::segment_range& leg : legs_)
        add_segments(set, {leg.timeline, std::max(begin, leg.begin), std::min(end, leg.end)});
}

api::archive_ledger continue_ledger(api::archive_ledger ledger, const recovery_path& path) {
    const api::segment_range own = path.legs().back();
    doubt_unfetched(ledger, ledger.waiting.begin);
    const api::segment_range last =
        std::exchange(ledger.waiting, {own.timeline, own.begin, own.begin});
    const api::segment_range* const leg = path.leg_of(last.timeline);
    std::erase_if(ledger.suspects, [&](const auto& each) {
        return each.second == 0 && !(ledger.broken && ledger.broken->file == each.first);
    });
    ledger.in_use = last.begin != 0 && (ledger.in_use || !ledger.newest.empty());
    if (std::exchange(ledger.discards, false) && ledger.in_use && leg != nullptr) {
        const api::segment_range rest{last.timeline, last.begin, leg->end};
        add_segments(ledger.unverified, rest);
        add_segments(ledger.dropped, rest);
    }
    if (leg != nullptr && last.begin != 0 && own.begin <= last.end + unreported_segments_max) {
        path.add_to(ledger.unverified, std::min(last.begin, leg->end), own.begin);
        if (ledger.behind) add_segments(ledger.overdue, last);
        ledger.suspects.emplace(ledger.newest, 0);
        for (const api::segment_range& each : path.legs())
            if (each.begin != 0 && each.timeline >= last.timeline && each != own)
                ledger.suspects.emplace(postgres::history_name(each.timeline), 0);
    } else if (own.begin != 0) {
        ledger.unreported.insert(own.begin);
        ledger.verified_from = 0;  // it may have missed several primaries
    }
    if (path.leg_of(ledger.verified_from) == nullptr) ledger.verified_from = 0;
    ledger.behind = false;
    ledger.newest.clear();
    ledger.unverified = within(ledger.unverified, path);
    ledger.overdue = within(ledger.overdue, path);
    ledger.dropped = within(ledger.dropped, path);
    if (ledger.filled.size() > filled_ranges_max)
        ledger.filled.erase(ledger.filled.begin(), ledger.filled.end() - filled_ranges_max);
    std::erase_if(ledger.unreported, [&](auto number) { return number > own.begin; });
    std::erase_if(ledger.suspects, [&](const auto& each) { return !path.includes(each.first); });
    if (ledger.broken && !path.includes(ledger.broken->file)) ledger.broken.reset();
    // Recovery falls back on the parent's last segment, and exits if that is truncated.
    if (path.legs().size() > 1)
        ledger.suspects.emplace(
            postgres::segment_name({(path.legs().end() - 2)->timeline, own.begin},
                                   path.segment_size()),
            0);
    return ledger;
}

// Of a long run, only the first segment and the latest ones are worth a download each.
void doubt_unfetched(api::archive_ledger& ledger, postgres::segment_number end) {
    const postgres::segment_number begin = std::exchange(ledger.unfetched_from, 0);
    if (begin == 0 || begin >= end) return;
    const timeline_id timeline = ledger.waiting.timeline;
    add_segments(ledger.unverified, {timeline, begin, begin + 1});
    add_segments(ledger.unverified,
                 {timeline, end - std::min(end - begin, unfetched_segments_max), end});
}

// A segment that passed while the command was being changed may be in the archive, and a command
// that refuses duplicates would block on it. So it is not known to be dropped.
void note_dropped(api::archive_ledger& ledger, api::segment_range before, bool discards,
                  bool was_stuck) {
    const bool discarded = std::exchange(ledger.discards, discards);
    if (!ledger.in_use || before.timeline != ledger.waiting.timeline || before.begin == 0) return;
    const api::segment_range passed{before.timeline, before.begin, ledger.waiting.begin};
    if (discards || discarded) add_segments(ledger.unverified, passed);
    if (discards && (discarded || was_stuck)) add_segments(ledger.dropped, passed);
}

void list_forks(api::archive_ledger& ledger, const recovery_path& path) {
    const auto& legs = path.legs();
    const std::size_t oldest = legs.size() - 1 - std::min(legs.size() - 1, searched_forks_max);
    ledger.verified_from = legs[oldest].timeline;
    for (std::size_t i = oldest + 1; i < legs.size(); ++i)
        if (legs[i].begin != 0) ledger.unreported.insert(legs[i].begin);
}

bool is_discarded(const cluster_state& state, postgres::wal_segment segment, std::uint64_t size) {
    const lineage place = locate(state, {segment.timeline, lsn{(segment.number + 1) * size}});
    if (place.is != lineage::relation::diverged) return false;
    return std::ranges::none_of(living_branch(state), [&](const timeline_entry& entry) {
        return entry.restored && entry.parent == place.counts.timeline;
    });
}

api::segment_range archiver_doubt::see(api::segment_range before, api::segment_range waiting,
                                       postgres::segment_number current, std::uint64_t failures,
                                       bool stuck, boot_time now) {
    const bool failed = std::exchange(failures_, failures) != failures && failures != 0;
    if (failed || stuck || (until_ && waiting.end > waiting.begin + 1)) until_ = now + doubt_lasts;
    if (!until_) return {};
    if (now >= *until_) until_.reset();
    const bool continues = before.timeline == waiting.timeline && before.begin != 0;
    return {waiting.timeline, continues ? std::min(before.begin, waiting.begin) : waiting.begin,
            current};
}

void archiver_progress::see(bool waiting, const std::string& archived, boot_time now) {
    const bool advanced = std::exchange(archived_, archived) != archived;
    if (since_ && (advanced || !waiting)) previous_ = now - *since_;
    if (advanced || !since_) since_ = now;
    waited_ = waiting ? now - *since_ : duration::zero();
    if (!waiting) since_.reset();
}

bool archiver_progress::is_stalled() const {
    return waited_ >= std::clamp(3 * previous_, archiver_patience, archiver_patience_max);
}

}  // namespace repld
