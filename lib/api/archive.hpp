// What the members tell each other about the WAL archive (docs/decisions/0011).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "api/fields.hpp"
#include "core/types.hpp"

namespace repld::api {

// Whether the archive has an unbroken path along the cluster's history.
struct archive_verdict {
    static constexpr const char* yes = "yes";
    static constexpr const char* no = "no";
    static constexpr const char* unknown = "unknown";

    std::string answer{};
    std::string text{};
    std::string hint{};  // empty: no reason for a warning
    std::string file{};  // at which the path is, or may be, broken
    bool operator==(const archive_verdict&) const = default;

    void fields(auto& field) { API_FIELDS(answer, text, hint, file); }
};

// The segments of one timeline from number `begin` up to, but not including, `end`.
struct segment_range {
    timeline_id timeline = 0;
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
    auto operator<=>(const segment_range&) const = default;

    void fields(auto& field) { API_FIELDS(timeline, begin, end); }
};
using segment_set = std::vector<segment_range>;  // sorted and disjoint

// Where the path may be broken. The primary keeps it, and its successor continues it.
struct archive_ledger {
    // The primary's complete segments that wait for its archiver. `begin` 0: not reported.
    segment_range waiting{};
    bool behind = false;   // they did not just become ready
    std::string newest{};  // a segment that it has archived, and could fetch

    segment_set unverified{};  // of earlier primaries, or waiting while the archiver failed
    segment_set overdue{};     // those of them that were last reported as a backlog
    segment_set filled{};      // queued by a later primary
    segment_set dropped{};     // unverified ones that went to a command that stores nothing
    // The first segments of timelines whose predecessor left no report.
    std::set<std::uint64_t> unreported{};
    // Other files to verify, each with the checksum of a copy that is known to be wrong, or 0.
    std::map<std::string, std::uint32_t> suspects{};
    std::optional<archive_verdict> broken{};  // until a check finds otherwise
    // Every later change of primary is verified or listed above. 0: unknown, as up to 0.5.
    timeline_id verified_from = 0;
    bool in_use = false;    // a primary has had an archive_command that stores its files
    bool discards = false;  // the present one stores nothing
    // From this segment on, what its archiver has reported could not be fetched. 0: it could.
    std::uint64_t unfetched_from = 0;
    bool operator==(const archive_ledger&) const = default;

    void fields(auto& field) {
        API_FIELDS(waiting);
        API_FIELDS_IF_SET(behind, newest, unverified, overdue, filled, unreported, suspects, broken,
                          verified_from);
        API_FIELDS_IF_SET(dropped, in_use, discards, unfetched_from);
    }
};

struct archive_status {
    // Its unarchived segments of the last timeline on which it was the primary.
    segment_range own{};
    bool advancing = false;  // some are left, and it is archiving them
    // Only from the primary.
    std::optional<archive_ledger> ledger{};
    std::optional<archive_verdict> verdict{};
    bool operator==(const archive_status&) const = default;

    void fields(auto& field) {
        API_FIELDS(own);
        API_FIELDS_IF_SET(advancing, ledger, verdict);
    }
};

}  // namespace repld::api
