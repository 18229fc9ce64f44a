#include "operations/join/join_history.hpp"

#include <algorithm>

namespace repld {

using json = nlohmann::json;

namespace {

parting on_strange_timeline(timeline_id timeline) {
    return {"They are on timeline " + std::to_string(timeline) +
                ", which the primary does not come from.",
            true};
}

postgres::server_history history_told(const json& lines) {
    postgres::server_history told;
    told.timeline = lines.front().value("timeline", timeline_id{0});
    for (const json& line : lines)
        if (const auto end = parse_lsn(line.value("end", std::string())))
            told.earlier.push_back({line.value("timeline", timeline_id{0}), *end, {}});
    return told;
}

}  // namespace

bool ended_at_target(std::string_view reason) {
    return reason != "no recovery target specified";
}

json history_of(const postgres::server_history& primary,
                const std::vector<timeline_entry>& agreed) {
    json lines = json::array();
    lines.push_back(json::object({{"timeline", primary.timeline}}));
    for (std::size_t i = 0; i < primary.earlier.size(); ++i) {
        const postgres::timeline_switch& left = primary.earlier[i];
        const timeline_id next =
            i + 1 < primary.earlier.size() ? primary.earlier[i + 1].timeline : primary.timeline;
        // A restored server that a person promoted has the reason of a failover in its file.
        const bool adopted = std::any_of(agreed.begin(), agreed.end(), [next](const auto& e) {
            return e.restored && e.timeline == next;
        });
        lines.push_back({{"timeline", left.timeline},
                         {"end", to_string(left.end)},
                         {"restored", adopted || ended_at_target(left.reason)}});
    }
    for (json& line : lines)
        for (const timeline_entry& e : agreed)
            if (line["timeline"] == e.timeline) line["by"] = to_string(e.by);
    return lines;
}

parting where_reused(const json& history, const wal_position& last,
                     const std::vector<timeline_entry>& own) {
    for (const json& line : history)
        for (const timeline_entry& e : own)
            if (e.timeline <= last.timeline &&
                line.value("timeline", timeline_id{0}) == e.timeline &&
                line.value("by", to_string(e.by)) != to_string(e.by))
                return {"Timeline " + std::to_string(e.timeline) +
                            " was used on both sides of a forced quorum.",
                        true};
    return {};
}

parting where_left(const json& history, const wal_position& last,
                   const std::vector<postgres::timeline_switch>& earlier) {
    if (history.empty()) return {};
    const postgres::server_history theirs = history_told(history);
    if (theirs.earlier.empty() && theirs.timeline > 1) {
        if (last.timeline == theirs.timeline) return {};
        return {"They are on timeline " + std::to_string(last.timeline) +
                    ", and the primary cannot tell where its timeline " +
                    std::to_string(theirs.timeline) + " comes from.",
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
    const auto line = std::find_if(history.begin(), history.end(), [&](const json& each) {
        return each.value("timeline", timeline_id{0}) == fork->timeline;
    });
    const bool restored = line != history.end() && line->value("restored", false);
    if (fork->timeline != last.timeline)
        return {"They are on timeline " + std::to_string(last.timeline) +
                    ", which left the primary's history at " +
                    to_string(wal_position{fork->timeline, fork->at}) + ".",
                restored};
    return {"They go to " + to_string(last) + ", and the primary left that timeline at " +
                to_string(fork->at) + ".",
            restored};
}

}  // namespace repld
