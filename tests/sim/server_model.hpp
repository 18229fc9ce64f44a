// PostgreSQL of one host, as far as failover is concerned: its processes, its durable state,
// and the streams of WAL between two servers.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <vector>

#include "core/server.hpp"
#include "wal.hpp"

namespace repld::sim {

constexpr duration never = duration::max();
// The time that a woken daemon or guard needs to stop a server.
constexpr duration wake_up = std::chrono::milliseconds(100);
constexpr std::uint32_t nothing = 0xFFFFFFFFU;

enum class condition : std::uint8_t {
    absent,    // no data directory
    stopped,   // postmaster and every backend are gone
    orphaned,  // the postmaster is dead, a backend still commits
    starting,  // nobody is let in yet
    standby,
    promoting,
    primary,
    stopping  // a fast stop: no client any more, walsenders still send
};

// synchronous_standby_names as a process knows it.
struct names_setting {
    std::uint64_t names = 0;  // bit id-1
    unsigned needed = 0;
    bool hold = false;
    bool owners = false;  // repld did not write it
    bool operator==(const names_setting&) const = default;
    // '': commits are acknowledged at once.
    [[nodiscard]] bool empty() const { return !hold && needed == 0; }
    [[nodiscard]] bool has(node_id id) const {
        return !hold && needed != 0 && id != 0 && ((names >> (id - 1)) & 1U) != 0;
    }
};

[[nodiscard]] inline names_setting setting_of(const commit_rule& rule) {
    names_setting names;
    for (const node_id id : rule.standbys) names.names |= std::uint64_t{1} << (id - 1);
    names.needed = rule.needed;
    names.hold = rule.hold;
    return names;
}

// One walsender with its walreceiver. The walsender goes by its own copy of the names (R21).
struct wal_stream {
    bool live = false;
    std::uint8_t up = 0;    // host index
    std::uint8_t down = 0;  // likewise
    node_id name = 0;       // application_name; 0: one that no setting contains
    std::uint32_t serial = 0;
    names_setting copy;
    std::uint32_t settings_seen = 0;  // which change of the upstream's settings the copy has read
    bool under_way = false;           // a piece of WAL
    wal_place piece;
    bool skips = false;  // its pieces lie beyond a gap
    lsn flushed{};       // as the walsender knows it
    duration unreachable_since = never;
    duration last_reply{};
};

// The content of the data directory.
struct data_image {
    bool standby_signal = false;
    node_id upstream = 0;         // primary_conninfo
    bool under_own_name = true;   // application_name in it
    names_setting names;          // synchronous_standby_names
    names_setting owners_list;    // its value without repld
    wal_place place;              // all WAL on disk
    bool was_primary = false;     // pg_control: its last run was not in recovery
    bool half_rewound = false;    // a rewind or clone was interrupted
    bool needs_source = false;    // was rewound, not consistent yet
    bool lacks_wal = false;       // likewise, and a start has shown it
    bool foreign = false;         // it holds WAL that does not belong together
    timeline_id strayed = 0;      // as its mark says
    node_id stranger = 0;         // the upstream that gave it the WAL of a promotion by hand
    bool shut_down = false;       // pg_control: cleanly, as a primary
    bool unlogged_rows = false;   // any recovery removes them
    wal_place shutdown_end;       // of the last time that it was
    bool overflowed = false;      // its WAL has no complete list of running transactions
    bool reads_archive = true;    // restore_command
    bool torn = false;            // recovery will request the next timeline one segment too late
    duration skipped_at = never;  // when it first received WAL beyond that gap
    lsn damaged_at{};             // its WAL is invalid from here on
    duration damaged_until{};

    void close_gap() {
        torn = false;
        skipped_at = never;
    }
};

struct server_model : data_image {
    condition is = condition::absent;
    std::uint32_t serial = 0;      // of this run of the postmaster
    bool becomes_primary = false;  // starting: its role afterwards

    // --- of a running server
    std::uint32_t settings_version = 0;  // raised by each reload
    bool commits_wait = false;           // as the checkpointer last read
    std::uint32_t checkpointer_seen = 0;
    lsn replayed{};
    bool position_known = true;
    timeline_id claims = 0;  // weakness position_of_upstream
    std::uint32_t receiver = nothing;
    std::uint32_t connect_serial = 0;
    std::vector<std::uint32_t> senders;
    std::deque<lsn> waiting;   // commits of clients that wait for standbys
    duration waiting_since{};  // the oldest, or a later one
    lsn released{};
    duration alters_until{};  // the end of an ALTER SYSTEM on a slow disk
    bool stop_checkpoint_written = false;
    lsn stop_checkpoint{};
    duration survivor_until{};  // a backend that nobody waited for still commits
    duration promotion_since{};
    timeline_id promotes_to = 0;
    bool promoted_by_hand = false;
    duration writable_since{};
    bool comes_back = false;  // as the primary it was, and has acknowledged nothing since

    // --- faults
    duration hung_until{};
    duration disk_full_until{};
    duration replay_paused_until{};
    duration slow_reload_until{};
    duration slow_reload_by{};
    duration slow_promotion{};
    bool failing_promotion = false;
    bool slow_stop = false;
    bool stuck = false;
    bool pinned = false;
    bool was_pinned = false;
    bool stopped_by_hand = false;
    duration wal_gone_until{};
    duration deferred_until{};
    duration keeps_role_until{};
    duration slow_until{};
    duration shut_out_until{};
    duration borrowed_until{};
    duration stalled_since{};

    [[nodiscard]] bool writes() const {
        return is == condition::primary || is == condition::orphaned;
    }
    [[nodiscard]] bool runs() const {
        return is != condition::absent && is != condition::stopped && is != condition::orphaned;
    }
    // A walsender can start here.
    [[nodiscard]] bool serves() const {
        return is == condition::primary || is == condition::standby || is == condition::promoting ||
               is == condition::stopping;
    }
};

}  // namespace repld::sim
