// Finds the transactions that committed after a fork, and the tuples that they inserted and
// removed. Needs only wal_level = replica. Pure: functions supply the pages and the time limit.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "api/lost.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::lost {

using transaction_id = std::uint32_t;
using tuple_id = std::uint64_t;  // block << 16 | line pointer; 0: none
using commit_index = std::uint32_t;

struct wal_source {
    postgres::wal_pages pages{};
    std::function<bool(lsn)> has_segment{};
    wal_position fork{};  // with the server's last timeline
    std::uint64_t segment_size = 0;
    int major_version = 0;
    std::size_t entries_max = 0;  // bounds the transactions and the rows held in memory
    std::function<bool()> out_of_time{};
    std::function<bool()> stop_going_back{};
    std::set<api::relation_file> untracked{};  // their rows are not listed
};

struct commit {
    transaction_id xid = 0;
    std::int64_t time = 0;  // microseconds since 2000
    std::vector<transaction_id> subtransactions{};
    bool prepared_before_fork = false;
    // The new primary has committed this prepared transaction too, or may have.
    bool excluded = false;
    std::uint64_t xid8 = 0;  // if it was prepared before the fork
};

struct lost_commits {
    std::vector<commit> commits{};  // in commit order
    std::uint64_t skipped = 0;      // later ones, beyond entries_max
    std::uint64_t still_prepared = 0;
    lsn last_commit_end{};
    lsn end{};  // of the last valid record; the fork at least
};
// Errors: refused, if the records of that major version may have another layout.
[[nodiscard]] result<void> check_wal_layout(int major_version);
// Errors: those of check_wal_layout(), timed_out.
[[nodiscard]] result<lost_commits> find_commits(const wal_source& wal);

// The net effect on one row, through all of its updates.
struct row_change {
    tuple_id before = 0;      // the version that existed before the lost transactions
    tuple_id after = 0;       // the version that they left
    transaction_id xmin = 0;  // of `after`
    commit_index first = 0;
    commit_index last = 0;
    bool moved = false;  // to another partition, where it is a separate insert
};

struct relation_changes {
    std::vector<row_change> rows{};  // in commit order
    std::set<commit_index> commits{};
    std::uint64_t skipped = 0;  // changes beyond entries_max
    std::set<commit_index> skipped_commits{};
    // The file may belong to another relation on the new primary.
    bool created_after_fork = false;
    std::optional<commit_index> created_by{};
};

struct lost_changes {
    std::map<api::relation_file, relation_changes> relations{};
    // Transaction IDs from here on may have been assigned again by the new primary. 0: not known.
    transaction_id first_unshared_xid = 0;
    std::set<commit_index> incomplete{};  // may have begun before the oldest WAL that was read
    // For each commit; equal for those that changed the same row, also by way of others.
    std::vector<commit_index> groups{};
};
// Also reads the WAL before the fork, back to where the oldest of the transactions began. Errors:
// timed_out, corrupt.
[[nodiscard]] result<lost_changes> find_changes(const wal_source& wal, const lost_commits& lost);

}  // namespace repld::lost
