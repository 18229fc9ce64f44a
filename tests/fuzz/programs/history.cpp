// Timeline histories, the names of WAL files, and where two histories part (lib/postgres).
// Input: the timeline (one byte), the length of the first history, two histories one after the
// other; the same bytes are also tried as names.
#include <algorithm>

#include "fuzz.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/rewind/rewind_fork.hpp"

namespace repld::fuzz {

namespace {

using postgres::timeline_switch;
using history = std::vector<timeline_switch>;

// Precondition: `text` is not empty.
history try_history(std::string_view text, timeline_id child) {
    const auto parsed = postgres::parse_history(text, child);
    if (!parsed) {
        require(parsed.error().code == errc::corrupt, "a bad history is errc::corrupt");
        return {};
    }
    const auto rises = [](const timeline_switch& a, const timeline_switch& b) {
        return a.timeline < b.timeline && a.end <= b.end;
    };
    require(std::adjacent_find(parsed->begin(), parsed->end(),
                               [&](auto& a, auto& b) { return !rises(a, b); }) == parsed->end(),
            "timelines rise and positions do not go back");
    for (const auto& entry : *parsed)
        require(entry.timeline > 0 && entry.timeline < child, "a history lists ancestors only");

    const auto text_of = postgres::print_history(*parsed);
    const auto again = postgres::parse_history(text_of, child);
    require(again.has_value() && again->size() == parsed->size(),
            "a printed history is understood");
    for (std::size_t i = 0; i < parsed->size(); ++i)
        require(
            (*again)[i].timeline == (*parsed)[i].timeline && (*again)[i].end == (*parsed)[i].end,
            "a history comes back as it was");
    return *parsed;
}

void try_fork(const postgres::server_history& a, const postgres::server_history& b) {
    const auto fork = postgres::find_fork(a, b);
    const auto mirrored = postgres::find_fork(b, a);
    require(fork.has_value() == mirrored.has_value(), "both sides see a fork or none");
    require(postgres::other_promotion(a, b) == postgres::other_promotion(b, a),
            "both sides see the same other promotion");
    if (!fork) return;
    require(fork->timeline == mirrored->timeline && fork->at == mirrored->at,
            "both sides see the same fork");
    const auto knows = [&](const postgres::server_history& h) {
        return h.timeline == fork->timeline ||
               std::any_of(h.earlier.begin(), h.earlier.end(),
                           [&](auto& entry) { return entry.timeline == fork->timeline; });
    };
    require(knows(a) && knows(b), "a fork lies on a timeline that both know");
    const auto shared = postgres::shared_below(a, b, fork->at);
    if (!shared) return;
    require(shared->begin < shared->end && shared->end == fork->at, "shared WAL ends at the fork");
    require(shared->own.front() == shared->source.front() && shared->own.front() <= fork->timeline,
            "shared WAL is of one timeline, not beyond the fork's");
}

void try_names(std::string_view name) {
    for (const std::uint64_t size : {1ULL << 20U, 1ULL << 24U, 1ULL << 30U}) {
        const auto segment = postgres::parse_segment_name(name, size);
        if (!segment) continue;
        require(postgres::segment_name(*segment, size) == name, "one segment has one name");
        const auto start = postgres::segment_start(segment->number, size);
        require(postgres::segment_of(segment->timeline, start, size) == *segment,
                "a segment begins in itself");
    }
    if (const auto timeline = postgres::parse_history_name(name))
        require(postgres::history_name(*timeline) == name, "one history file has one name");
    if (const auto at = parse_lsn(name))
        require(parse_lsn(to_string(*at)) == at, "a WAL position comes back as it was");
}

}  // namespace

void try_input(std::string_view input) {
    choices from(input);
    const timeline_id child = from.byte();
    const std::size_t wanted = from.up_to(2000);
    const auto text = from.rest();
    const auto first = std::min(wanted, text.size());
    const auto own = try_history(text.substr(0, first), child);
    const auto source = try_history(text.substr(first), child);
    if (child > 0) try_fork({child, own}, {child, source});
    for (const timeline_id other : {timeline_id{1}, child + 1}) {
        const auto theirs = try_history(text.substr(first), other);
        if (child > 0) try_fork({child, own}, {other, theirs});
    }
    try_names(text);
    try_names(text.substr(0, 24));
    try_names(text.substr(0, text.find_first_of("\t\n ")));
}

}  // namespace repld::fuzz
