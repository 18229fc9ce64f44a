#include "wal.hpp"

#include <algorithm>

namespace repld::sim {

branch_id wal_tree::fork(const wal_place& from, timeline_id number, std::uint8_t writer) {
    wal_branch next;
    next.number = number;
    next.parent = from.branch;
    next.fork = from.end;
    next.writer = writer;
    next.from_archive = branches_[from.branch].from_archive;
    branches_.push_back(next);
    return static_cast<branch_id>(branches_.size() - 1);
}

lsn wal_tree::part_of(const wal_place& place, branch_id branch) const {
    lsn end = place.end;
    branch_id b = place.branch;
    while (b != branch) {
        if (b == 0) return {};
        end = std::min(end, branches_[b].fork);
        b = branches_[b].parent;
    }
    return end;
}

wal_place wal_tree::on_the_way(const wal_place& place, lsn end) const {
    wal_place result{place.branch, end};
    while (result.branch != 0 && branches_[result.branch].fork >= end)
        result.branch = branches_[result.branch].parent;
    return result;
}

wal_place wal_tree::next_piece(const wal_place& place, const wal_place& own) const {
    lsn end = place.end;
    branch_id b = place.branch;
    branch_id child = b;
    lsn child_end = end;
    while (b != own.branch && b != 0) {
        child = b;
        child_end = end;
        end = std::min(end, branches_[b].fork);
        b = branches_[b].parent;
    }
    if (b != own.branch) return own;
    if (own.end < end) return {b, end};
    // All of its own branch is there: the next one, if it has begun.
    if (child != b && child_end > own.end) return {child, child_end};
    return own;
}

bool wal_tree::find_number(const wal_place& place, timeline_id number, branch_id& found) const {
    branch_id b = place.branch;
    while (branches_[b].number != number) {
        if (b == 0) return false;
        b = branches_[b].parent;
    }
    found = b;
    return true;
}

}  // namespace repld::sim
