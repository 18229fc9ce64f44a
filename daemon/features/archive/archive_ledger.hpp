// Which files a restore needs across changes of primary, and whether an archiver advances. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/archive.hpp"
#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld {

[[nodiscard]] bool has_segment(const api::segment_set& set, postgres::wal_segment segment);
void add_segments(api::segment_set& set, api::segment_range range);
void remove_segments(api::segment_set& set, api::segment_range range);

// The segments that recovery to a timeline reads. It takes the one with a fork from the child.
class recovery_path {
public:
    recovery_path(const std::vector<postgres::timeline_switch>& history, timeline_id last,
                  std::uint64_t segment_size);

    // One for each timeline, oldest first. Some may be empty, and the last has no end.
    [[nodiscard]] const std::vector<api::segment_range>& legs() const { return legs_; }
    [[nodiscard]] const api::segment_range* leg_of(timeline_id timeline) const;
    [[nodiscard]] postgres::wal_segment segment(postgres::segment_number number) const;
    [[nodiscard]] std::string name(postgres::segment_number number) const;
    [[nodiscard]] std::uint64_t segment_size() const { return segment_size_; }
    // A segment or a history file.
    [[nodiscard]] bool includes(const std::string& file) const;
    void add_to(api::segment_set& set, postgres::segment_number begin,
                postgres::segment_number end) const;

private:
    std::vector<api::segment_range> legs_;
    std::uint64_t segment_size_;
};

// The ledger of a new primary, from the last one that it has seen.
[[nodiscard]] api::archive_ledger continue_ledger(api::archive_ledger ledger,
                                                  const recovery_path& path);

// Lists the primary's segments from `unfetched_from` up to `end` as unverified, and clears it.
void doubt_unfetched(api::archive_ledger& ledger, postgres::segment_number end);

// At each survey, once `waiting` has moved on from `before`: lists the segments that may have gone
// to a command that stores nothing. `discards`: the command is such a one now. `was_stuck`: the
// previous one was failing.
void note_dropped(api::archive_ledger& ledger, api::segment_range before, bool discards,
                  bool was_stuck);

// Lists the latest forks for a search, when nothing is known about them.
void list_forks(api::archive_ledger& ledger, const recovery_path& path);

// Some of it lies beyond the point at which a promotion left its timeline. The WAL that a restore
// abandons is not discarded: a later restore may return to it.
[[nodiscard]] bool is_discarded(const cluster_state& state, postgres::wal_segment segment,
                                std::uint64_t size);

// A command that has failed may report success for segments that it has dropped, as pgBackRest does
// when its queue is full.
class archiver_doubt {
public:
    // At each survey. Returns the segments that may have waited since a failure. `before` and
    // `waiting`: archive_ledger::waiting at the previous survey and at this one. `current`: being
    // written.
    [[nodiscard]] api::segment_range see(api::segment_range before, api::segment_range waiting,
                                         postgres::segment_number current, std::uint64_t failures,
                                         bool stuck, boot_time now);

private:
    std::uint64_t failures_ = 0;
    std::optional<boot_time> until_{};  // renewed until the backlog is gone
};

// pg_stat_archiver counts no failure for a command that is missing, killed or hanging.
class archiver_progress {
public:
    // `waiting`: the files that are ready. `archived`: changes whenever one is archived.
    void see(bool waiting, const std::string& archived, boot_time now);
    // Nothing was archived for a while, and for much longer than the previous file took.
    [[nodiscard]] bool is_stalled() const;

private:
    std::optional<boot_time> since_{};
    std::string archived_{};
    duration waited_{};
    duration previous_{};
};

}  // namespace repld
