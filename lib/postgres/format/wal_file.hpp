// Names of WAL segments and the content of timeline history files. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"
#include "core/types.hpp"

namespace repld::postgres {

using segment_number = std::uint64_t;

struct wal_segment {
    timeline_id timeline = 0;
    segment_number number = 0;
    auto operator<=>(const wal_segment&) const = default;
};

// A power of two from 1 MiB to 1 GiB. Precondition of every function below that takes a segment
// size.
[[nodiscard]] bool valid_segment_size(std::uint64_t bytes) noexcept;

// The segment that has the byte at `position`.
[[nodiscard]] wal_segment segment_of(timeline_id timeline, lsn position,
                                     std::uint64_t segment_size);
[[nodiscard]] lsn segment_start(segment_number number, std::uint64_t segment_size);

// 24 upper-case hexadecimal digits.
[[nodiscard]] std::string segment_name(const wal_segment& segment, std::uint64_t segment_size);
// nullopt for any other name (.partial, .history, .backup) and for numbers that are impossible with
// this size.
[[nodiscard]] std::optional<wal_segment> parse_segment_name(std::string_view name,
                                                            std::uint64_t segment_size);

// "00000003.history"
[[nodiscard]] std::string history_name(timeline_id timeline);
[[nodiscard]] std::optional<timeline_id> parse_history_name(std::string_view name);
// Of any file that an archiver gets: all names begin with it. 0: this one does not.
[[nodiscard]] timeline_id timeline_of_file(std::string_view name);

// One line: `timeline` ended at `end`, where the timeline of the next line (or of the file itself)
// begins.
struct timeline_switch {
    timeline_id timeline = 0;
    lsn end{};
    std::string reason{};
    bool operator==(const timeline_switch&) const = default;
};

// Oldest first. Blank lines and text after a # are skipped. `child`: the timeline of the file.
// Error: corrupt, with the line number: the line is not "number<tab>LSN<tab>reason", numbers do not
// rise, positions go back, or a number is not below `child`.
[[nodiscard]] result<std::vector<timeline_switch>> parse_history(std::string_view text,
                                                                 timeline_id child);
// The history file of an ancestor, as PostgreSQL wrote it: the file of a descendant begins with it.
// Empty: it is no ancestor, or has no history file.
[[nodiscard]] std::string ancestor_history(std::string_view descendant, timeline_id ancestor);
[[nodiscard]] std::string print_history(const std::vector<timeline_switch>& history);

// The first timeline after a major upgrade has no parent, but Barman rejects a history file without
// an entry (decode_history_file() in xlog.py). parse_history() skips this line.
inline constexpr std::string_view upgrade_history_line = "1\t0/0\tmade by pg_upgrade";

}  // namespace repld::postgres
