// What successive observations of pg_stat_replication say about one standby (R21).
#pragma once

#include <cstdint>
#include <optional>

#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

// Does a connected standby still confirm? After its host falls silent PostgreSQL shows the
// walsender for another wal_sender_timeout (a minute), and commits wait. So progress counts, not
// the connection.
class flush_progress {
public:
    // One look at pg_stat_replication: the standby's flushed position, and the end of the primary's
    // WAL. `waited`: how long commits have been waiting, which dates a stall between two looks.
    void see(lsn flushed, lsn end, boot_time at, duration waited = {});
    // Since when it has lacked WAL without progress; nothing: it lacks none.
    [[nodiscard]] std::optional<boot_time> owes_since() const { return owes_since_; }
    // It lacks WAL and has not moved between the last two looks.
    [[nodiscard]] bool is_stalled() const { return stalled_; }
    // True if it has lacked WAL for this long without any progress. Only the time between looks
    // counts: a primary that does not answer says nothing about its standbys.
    [[nodiscard]] bool silent_for(duration limit) const;

private:
    lsn flushed_{};
    std::optional<boot_time> owes_since_;
    boot_time seen_at_{};
    bool stalled_ = false;
};

// The last moment whose WAL a standby is known to have reached, by samples.
class reach_watch {
public:
    void see(lsn reached, lsn end, boot_time at);
    // As of the look before the last, so that the primary has had time to act on it. 0: unknown.
    [[nodiscard]] boot_time reached_earlier() const { return reached_earlier_; }

private:
    lsn owed_{};  // the primary's end at `since_`
    boot_time since_{};
    boot_time reached_{}, reached_earlier_{};
};

// Whether a streaming standby has nearly caught up: at its present rate it would flush its backlog
// within half a second. A standby on a long link or a slow disk may keep pace and never get that
// close, so the limit grows while its backlog neither shrinks nor grows.
class backlog_watch {
public:
    void see(lsn flushed, lsn end, boot_time at);
    // `longest`: the most that the limit may grow to.
    [[nodiscard]] bool has_caught_up(duration longest) const;

private:
    struct sample {
        lsn flushed{};
        boot_time at{};
    };
    std::optional<sample> base_;  // the start of the current rate measurement
    double bytes_per_second_ = 0;
    std::optional<duration> time_to_flush_;   // nothing: the rate is unknown
    std::uint64_t lowest_ = 0, highest_ = 0;  // backlog
    boot_time steady_since_{};                // it has stayed within that range since then
    duration steady_for_{};
};

}  // namespace repld
