// The vocabulary: node ids, ballots, WAL positions. Plain values, ordered, printable.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace repld {

// The number from repld.yaml, above 0. 0 means "no node".
using node_id = std::uint32_t;
using term_number = std::uint64_t;
using version_number = std::uint64_t;
using round_number = std::uint64_t;
using timeline_id = std::uint32_t;
// A random number that tells one attempt, installation or process from another.
using nonce = std::uint64_t;

// (term, node): totally ordered, unique per attempt by R2's nonce. {0, 0} is "none".
struct ballot {
    term_number term = 0;
    node_id node = 0;
    auto operator<=>(const ballot&) const = default;
    [[nodiscard]] bool none() const noexcept { return term == 0; }
};

// A byte position in the WAL, printed as PostgreSQL does ("0/3000148"). 0 is invalid.
struct lsn {
    std::uint64_t value = 0;
    auto operator<=>(const lsn&) const = default;
    [[nodiscard]] bool valid() const noexcept { return value != 0; }
};

// How far a server's WAL goes: the timeline of its last valid record, and that record's end (R15).
// Ordered by timeline first: the register numbers timelines in the order of reigns (R26).
struct wal_position {
    timeline_id timeline = 0;
    lsn end{};
    auto operator<=>(const wal_position&) const = default;
};

// P3: how far the WAL of a primary went, by its own report under that ballot.
struct last_written {
    ballot under{};
    wal_position end{};
    // R20: its commit rule had been compared with the server's, and was in force.
    bool verified = false;
    // R36: it was still running when the keeper of this record went away in order.
    bool outlived = false;
    std::string archived{};  // R26: a file that it has reported as archived; may be empty
    // R58: it has unlogged rows, and has been shut down in order, or may have been.
    bool awaited = false;
    bool operator==(const last_written&) const = default;
    [[nodiscard]] bool newer_than(const last_written& other) const {
        if (under != other.under) return under > other.under;
        // Within one ballot the timeline changes when the primary was restored.
        if (end != other.end) return end > other.end;
        return awaited != other.awaited ? awaited : other.outlived && !outlived;
    }
};

[[nodiscard]] std::string to_string(const ballot& b);        // "7.2": term 7 of node 2
[[nodiscard]] std::string to_string(lsn position);           // "0/3000148"
[[nodiscard]] std::string to_string(const wal_position& p);  // "0/3000148 on timeline 1"
// Two hexadecimal numbers of at most 8 digits around a slash; nothing else.
[[nodiscard]] std::optional<lsn> parse_lsn(std::string_view text);

}  // namespace repld
