#include "operations/join/join_history.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {

namespace {

parting on_strange_timeline(timeline_id timeline) {
    return {
        fmt::format("The data is on timeline {}, which is not in the primary's history.", timeline),
        true};
}

postgres::server_history parse_history(const timeline_list& lines) {
    postgres::server_history history{lines.front().timeline, {}};
    for (const api::history_entry& line : lines)
        if (const auto end = parse_lsn(line.end))
            history.earlier.push_back({line.timeline, *end, {}});
    return history;
}

}  // namespace

bool ended_at_target(std::string_view reason) {
    return reason != "no recovery target specified";
}

timeline_list history_of(const postgres::server_history& primary,
                         const std::vector<timeline_entry>& agreed) {
    timeline_list lines{{primary.timeline}};
    for (std::size_t i = 0; i < primary.earlier.size(); ++i) {
        const postgres::timeline_switch& left = primary.earlier[i];
        const timeline_id next =
            i + 1 < primary.earlier.size() ? primary.earlier[i + 1].timeline : primary.timeline;
        // A restored server that a person promoted has the reason of a failover in its file.
        const bool adopted = std::any_of(agreed.begin(), agreed.end(), [next](const auto& e) {
            return e.restored && e.timeline == next;
        });
        lines.push_back(
            {left.timeline, to_string(left.end), adopted || ended_at_target(left.reason)});
    }
    for (api::history_entry& line : lines)
        for (const timeline_entry& e : agreed)
            if (line.timeline == e.timeline) line.by = to_string(e.by);
    return lines;
}

parting where_reused(const timeline_list& history, const wal_position& last,
                     const std::vector<timeline_entry>& own) {
    for (const api::history_entry& line : history)
        for (const timeline_entry& e : own)
            if (e.timeline <= last.timeline && line.timeline == e.timeline && !line.by.empty() &&
                line.by != to_string(e.by))
                return {fmt::format("Timeline {} was used on both sides of a forced quorum.",
                                    e.timeline),
                        true};
    return {};
}

parting where_left(const timeline_list& history, const wal_position& last,
                   const std::vector<postgres::timeline_switch>& earlier) {
    if (history.empty()) return {};
    const postgres::server_history theirs = parse_history(history);
    if (theirs.earlier.empty() && theirs.timeline > 1) {
        if (last.timeline == theirs.timeline) return {};
        return {
            fmt::format(
                "The data is on timeline {}, and the primary has no history for its timeline {}.",
                last.timeline, theirs.timeline),
            true};
    }
    postgres::server_history own{last.timeline, earlier};
    if (earlier.empty() && last.timeline > 1) {
        // If the primary has the same timeline, comparing the numbers is enough.
        for (const auto& each : theirs.earlier)
            if (each.timeline < last.timeline) own.earlier.push_back(each);
        const bool shared = last.timeline == theirs.timeline ||
                            std::any_of(theirs.earlier.begin(), theirs.earlier.end(),
                                        [&](const auto& e) { return e.timeline == last.timeline; });
        if (!shared) return on_strange_timeline(last.timeline);
    }
    const auto fork = postgres::find_fork(own, theirs);
    if (!fork && last.timeline == theirs.timeline) return {};
    // The primary is on an earlier timeline than these data, or on one of another server.
    if (!fork || fork->timeline == theirs.timeline) return on_strange_timeline(last.timeline);
    if (fork->timeline == last.timeline && last.end <= fork->at) return {};
    // pg_rewind takes equal numbers for the same timeline.
    own.earlier.push_back({last.timeline, last.end, {}});
    for (const auto& each : own.earlier)
        if (each.timeline > fork->timeline &&
            std::ranges::count(history, each.timeline, &api::history_entry::timeline) != 0)
            return {fmt::format("The data and the primary each have their own timeline {}, so it "
                                "cannot be rewound.",
                                each.timeline),
                    true};
    const auto line = std::ranges::find(history, fork->timeline, &api::history_entry::timeline);
    const bool restored = line != history.end() && line->restored;
    if (fork->timeline != last.timeline)
        return {fmt::format(
                    "The data is on timeline {}, which forked from the primary's history at {}.",
                    last.timeline, to_string(wal_position{fork->timeline, fork->at})),
                restored};
    return {fmt::format("The data ends at {}, but the primary forked from that timeline at {}.",
                        to_string(last), to_string(fork->at)),
            restored};
}

}  // namespace repld
