// R26: which files recovery may get from the archive, and how long it waits for them. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "postgres/format/segment_check.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_state.hpp"

namespace repld::postgres {

struct gate_facts {
    gate_state state{};
    boot_time now{};
    std::uint64_t system_identifier = 0;
    std::uint64_t segment_size = 0;
    wal_position checkpoint{};
    // The newest history that recovery has seen, and that file's forks.
    timeline_id target = 0;
    std::vector<wal_position> target_forks{};
    // A backup that came without WAL is not consistent yet. It has confirmed nothing.
    bool restores_backup = false;
    bool promoted_by_hand = false;
};

// The part of the state that outlives its daemon.
[[nodiscard]] gate_state without_daemon(gate_state state);

// The forks of the register and of recovery's target, in ascending order.
[[nodiscard]] std::vector<wal_position> known_forks(const gate_facts& facts);

// A segment in pg_wal.
struct local_segment {
    segment_contents contents{};
    // The end of its last page with this segment's address. It may lie beyond damage.
    std::uint64_t written_bytes = 0;
    bool has_hole = false;  // records follow the first invalid one
};

// False: declined whatever pg_wal has, which saves reading that.
[[nodiscard]] bool may_fetch_segment(const gate_facts& facts, wal_segment segment);
[[nodiscard]] bool needs_segment(const gate_facts& facts, wal_segment segment,
                                 const local_segment& own);
[[nodiscard]] bool may_fetch_history(const gate_facts& facts, timeline_id timeline);

// Without the daemon's word, a history file that is on its way may name a fork.
[[nodiscard]] bool awaits_history(const gate_facts& facts, const fetch_record& history);
// The outcome of that fetch holds for the rest of the promotion.
[[nodiscard]] bool is_settled(const gate_facts& facts, const fetch_record& fetch);
// A promotion knows that the archive has it, so a failure is retried.
[[nodiscard]] bool is_awaited(const gate_facts& facts, wal_segment segment);
// When recovery goes on without a fetch that has not ended. `follows`: the previous segment was
// just delivered, and pg_wal has nothing of this one.
[[nodiscard]] boot_time wait_until(const gate_facts& facts, const fetch_record& fetch, bool awaited,
                                   bool follows);
// A promotion is reading the archive, and this fetch has ended without an answer.
[[nodiscard]] bool retries(const gate_facts& facts, const fetch_record& fetch);

// What the winner of an election knows about the WAL beyond its own.
struct promotion_facts {
    wal_position end{};
    lsn replayed{};
    lsn complete{};  // the end of its last complete record
    std::uint64_t segment_size = 0;
    std::string reported{};        // a file that the last primary has archived
    bool has_all_wal = false;      // a switchover, or everything was salvaged
    bool has_all_commits = false;  // synchronous mode proves it
    bool archive_has_more = false;
    // Recovery has been reading the archive, or an operator has asked for this promotion.
    bool relies_on_archive = false;
};
[[nodiscard]] inline bool may_lack_commits(const promotion_facts& facts) {
    return !facts.has_all_wal && !facts.has_all_commits;
}
// Whether to ask the archive for the segment at `end`, which answers `archive_has_more`.
[[nodiscard]] bool may_use_archive(const promotion_facts& facts);
// The end of `reported`. Invalid: there is none on this timeline.
[[nodiscard]] lsn reported_end(const promotion_facts& facts);
// The limit and the wait of that promotion. The other members have their defaults.
[[nodiscard]] gate_state during_promotion(const promotion_facts& facts, boot_time now,
                                          duration primary_wait);
// The wait counts from the last progress of replay.
void extend_wait(gate_state& promotion, boot_time now, duration primary_wait);

struct fetched_segment {
    std::uint64_t size = 0;
    segment_header header{};
    // Of the first page that lies wholly on the requested timeline; 0: there is none.
    timeline_id page_timeline = 0;
    bool continues_previous = true;  // also if that cannot be checked
    // The WAL that it would replace or hide: pg_wal's file of that name, or an ancestor's up to
    // the fork. The rest is examined only if there is any.
    local_segment own{};
    segment_contents contents{};
    std::uint64_t equal_bytes = 0;
};

struct gate_verdict {
    fetch_outcome is = fetch_outcome::delivered;  // or unneeded, or rejected
    std::string why{};                            // otherwise: "... a file that <why>"
};
[[nodiscard]] gate_verdict judge_segment(const gate_facts& facts, wal_segment segment,
                                         const fetched_segment& file);

// Whether recovery may follow that timeline without leaving local WAL behind. `local_ends`: the
// end of the valid WAL of each line's timeline, as seen from its fork.
[[nodiscard]] bool may_follow(const gate_facts& facts, timeline_id timeline,
                              const std::vector<timeline_switch>& history,
                              const std::vector<lsn>& local_ends);

}  // namespace repld::postgres
