// PostgreSQL as the core sees it: one observation, and the tasks that the core may give.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "core/cluster_state.hpp"
#include "core/error.hpp"
#include "core/fitness.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

enum class server_state {
    none,      // a witness has no server
    unknown,   // not looked yet, or it does not answer
    stopped,   // certainly dead: postmaster and every backend
    orphaned,  // the postmaster is dead, a backend may still live and commit
    starting,  // a postmaster runs and does not let anybody in yet
    standby,   // answered that it is in recovery
    primary    // answered that it is not in recovery, or a promotion is under way
};

// A member's walsender on this primary, as pg_stat_replication shows it.
struct standby_seen {
    node_id id = 0;
    lsn flushed{};
    unsigned connections = 1;  // with more than one of this name none counts (R21)
    lsn replayed{};
};

// The standbys that must confirm a commit before PostgreSQL acknowledges it:
// synchronous_standby_names (R20).
struct commit_rule {
    node_set standbys;    // S'
    unsigned needed = 0;  // k': number of S' that must confirm; 0: none
    bool hold = false;    // commit hold (R28): a name that no standby has
    // Asynchronous mode: the setting of the server's owner, usually empty. repld removes only its
    // own setting.
    bool owners = false;
    bool operator==(const commit_rule&) const = default;
};

// R26: what this node knows of the WAL archive.
struct archive_observation {
    std::string newest{};  // on a primary: the last file that the cluster is known to have archived
    timeline_id foreign = 0;  // the highest timeline of another server that it has seen there
    // On a primary: whether it has another server's files of this timeline. Nothing: unknown.
    std::optional<bool> tainted{};
};

// R34: whether the primary of a paused cluster has a standby's last record, since its stream ended.
enum class wal_match { unneeded, awaited, found };

struct server_observation {
    server_state state = server_state::unknown;
    // R15: timeline and end of the last valid record on disk; nothing when that is not certain.
    // A stopped server has one only if it was shut down cleanly as a primary.
    std::optional<wal_position> position;
    std::string position_unknown;  // why
    // R26: the earlier timelines in the history of the position's timeline, and where each was
    // left; oldest first.
    std::vector<wal_position> ancestors;
    bool streaming = false;  // the walreceiver streams
    node_id upstream = 0;    // the node that primary_conninfo names; 0: none (frozen)
    std::string reason;      // its trouble, for people
    // It was a standby and was shut down cleanly, but not by this daemon.
    bool shut_down_by_person = false;
    std::vector<standby_seen> standbys;  // of a primary
    bool without_session = false;  // seen through its files and processes, which show no standbys
    // repld has set synchronous_standby_names. A list of the server's owner does not count: in
    // asynchronous mode it stays.
    bool commits_wait = false;
    // R20: what a primary's synchronous_standby_names says; `owners` for a list that repld would
    // not write. Nothing: it could not be read.
    std::optional<commit_rule> rule;
    // R57: the number of standbys that a list of the server's owner waits for; 0: there is none.
    unsigned owners_needed = 0;
    // How long the oldest commit that waits for standbys has been waiting, to within one look.
    duration longest_commit_wait{};
    // R42: how long a primary has been writing or syncing WAL without flushing any.
    duration flush_stall{};
    // systemd or the package manager is working on it, so it is not started now.
    bool start_deferred = false;
    // R21: members, this one included, that have announced a planned stop of their server.
    node_set shutting_down{};
    // It is starting and waits for WAL that no upstream sends, as after a rewind.
    bool wants_upstream = false;
    // A rewound server that is down or starting lets nobody in before it has the WAL up to this
    // position. A start has shown that this host lacks that WAL.
    std::optional<wal_position> lacks;
    // In recovery to a point in time (recovery.signal): it ends as a primary, on a new timeline.
    bool restores = false;
    // Why a standby replays no further, and cannot be promoted, until it is restarted: its limits
    // are too low (fault D14), or it waits for the rest of a torn record.
    std::string start_again;
    // A standby that stays on its timeline (recovery_target_timeline), under any leader, until it
    // is started again.
    bool keeps_timeline = false;
    // A standby that has an upstream and does not stream: the timelines after its position's of
    // which it has a history file. Recovery may be aiming at any of them.
    std::vector<timeline_id> heard_of;
    // Fault D6: a standby whose upstream no longer has the WAL that it needs next.
    bool wal_gone = false;
    // Fault D4: why this standby is to lead only when a person asks for it; empty: it may.
    std::string held_back;
    // Data nodes whose server refused this one as a standby at the last trial.
    node_set cannot_follow;
    // The owner that the mark in the data directory names, for people; empty: no mark.
    std::string marked;
    // R26: the timeline on which it was written to although it was no primary of the cluster; 0:
    // never. It counts where that timeline belongs to another node.
    timeline_id strayed = 0;
    bool outdated = false;  // R26: it has gone back on its timeline, and written since
    wal_match paused_primary = wal_match::unneeded;
    // R37: how long it would take to replay the WAL that it has received; an estimate.
    duration replay_time{};
    // R42: it is recovering from a crash or shutting down, and has advanced since the last look.
    bool advances = false;
    // R47: the higher, the more replication slots of the primary this standby could take over.
    unsigned slot_readiness = 0;
    bool has_consumers = false;      // R35: the last primary had logical replication slots
    fitness fit = fitness::unknown;  // R37
    // R32: the primary's unit is stopped or restarted without a handover, so it is expected back.
    bool keeps_role = false;
    std::uint64_t system_identifier = 0;  // 0: not known
    // R15, R35: where the WAL on disk ends, if the server has been down. This daemon can hand it
    // out.
    std::optional<wal_position> left;
    bool finds_end = false;       // that end is being looked for
    bool operation_runs = false;  // an operator's command is at work on this host
    // An operation stops, replaces or starts it, or runs other programs in its data directory.
    bool borrowed = false;
    archive_observation archive{};
    // R25: it has received WAL beyond a gap, under the name with which it confirms commits.
    bool confirmed_past_gap = false;
    bool withholds = false;  // R20: it streams under another name until that gap is ruled out
    // It reads the archive, and has replayed WAL that it has not streamed since its start.
    bool may_have_restored = false;
    bool holds_pause = false;     // R34: another database has taken a member's address
    bool replays_stream = false;  // R25: recovery has accepted what its walreceiver received
    error_kind fault = error_kind::other;  // why it refuses sessions or does not replay, if known
    bool cannot_rewind = false;            // it has neither wal_log_hints nor data checksums
    bool hangs = false;                    // its postmaster exists, but shows no sign of life
    // R42: it does not answer because it waits for its disk, or for a lock whose holder does. Never
    // set together with `hangs`.
    bool stalled = false;
    bool waits_for_disk = false;  // stalled, and one of its processes is seen to wait for a disk
    // R58: it is the primary, or was shut down cleanly as one, and its unlogged tables hold rows
    // whose loss has not been accepted.
    bool keeps_unlogged = false;
};

// As messages carry it.
[[nodiscard]] inline std::uint64_t replay_ms_of(const server_observation& seen) {
    return static_cast<std::uint64_t>(seen.replay_time / std::chrono::milliseconds(1));
}
[[nodiscard]] inline duration replay_time_of(std::uint64_t replay_ms) {
    constexpr std::uint64_t year = std::uint64_t{365} * 24 * 3600 * 1000;
    return std::chrono::milliseconds(replay_ms < year ? replay_ms : year);
}

inline constexpr duration drain_limit = std::chrono::milliseconds(100);
// R35: clients wait meanwhile, so the election goes on without WAL that has stopped coming.
inline constexpr duration salvage_stall_limit = std::chrono::milliseconds(1500);

// primary_conninfo emptied durably, walreceiver gone, then the position read (R14, R15).
struct freeze_server {
    // The stream is about to end by itself: the walreceiver gets `drain_limit` for what is on its
    // way.
    bool drains = false;
};
// standby.signal on disk, postmaster and every backend gone, before `deadline` by fast stop, then
// immediate, then SIGKILL (R29). Ends any other task.
struct fence_server {
    boot_time deadline{};
    std::string why;
};
// Up as a standby with no upstream; one that is starting and waits for WAL is stopped first. A
// server that was rewound and has not been up since cannot start alone: it streams from `upstream`,
// whose ballot is not below the promise (R18); 0: there is no such leader, and the server stays
// down.
struct start_standby {
    node_id upstream = 0;
};
// The postmaster died under a lease that goes on: up again as the primary it was (on_crash =
// restart). The deadline moves with the progress of recovery (R42).
struct restart_server {
    boot_time deadline{};
};
// Writable on this timeline (R26), or on a higher one if PostgreSQL finds the number taken. The
// deadline moves with the progress of replay (R42).
struct promote_server {
    timeline_id timeline = 0;
    boot_time deadline{};
    bool asks_archive = true;  // first, whether it holds that number
    // A file that the archive is known to have. restore_command fails alike for a missing file and
    // for an outage, so its failure counts as an answer only if it fetches this one.
    std::string archived{};
    // R54: replay first has to reach this position and the last complete record. If it cannot, the
    // server stays a standby, and the result's position is the one that it has missed. Nothing: an
    // operator has accepted any loss.
    std::optional<lsn> reach{};
};
// Points at `upstream` by reload; it was checked that the position is on its branch (R18).
struct follow_upstream {
    node_id upstream = 0;
};
// The position is beyond `fork`: back to the branch by pg_rewind or clone, as the policy allows.
// Afterwards the server is up as a standby that streams from `upstream`.
struct rejoin_server {
    node_id upstream = 0;
    lsn fork{};
    wal_position own{};
    rejoin_policy allowed = rejoin_policy::rewind;  // the strongest means that is allowed
    bool afresh = false;                            // by a clone, even if a rewind would do
    bool clone_only = false;                        // a rewind would keep wrong data
    bool avoids_backup = false;                     // the last clone from a backup never streamed
    std::string why_clone{};                        // with `clone_only`
};

// Makes `rule` the one in effect (R21): the result is ok only when every walsender of the old and
// the new list goes by it and the checkpointer has read it. The result's position is the WAL end,
// read after that. On a standby: for the promotion that follows; nothing streams from it then.
struct set_commit_rule {
    commit_rule rule;
    boot_time deadline{};
};
// R16: a candidate that is behind fetches the missing WAL from a standby that cannot lead, under a
// name that no commit rule contains, and is frozen again at the end. The result's position is its
// own then.
struct catch_up {
    node_id source = 0;
    wal_position target{};
    boot_time deadline{};  // moves while WAL arrives or is replayed
    boot_time latest{};
};
// R35: as freeze_server, and then the WAL up to `target` that the dead primary of `source` had not
// sent, from the daemon there. After `salvage_stall_limit` without progress it goes on without the
// rest: the result is ok, its position says how far the WAL goes, and `text` says why not further.
struct salvage_wal {
    node_id source = 0;
    wal_position target{};
    boot_time latest = boot_time::max();  // even if it advances
};
// R26: ok if this standby's WAL up to `own` equals that of the primary `source`. If it differs, the
// server is marked as strayed.
struct verify_wal {
    node_id source = 0;
    wal_position own{};
    // A member has strayed on that timeline, and may have been its upstream. If that member was
    // cloned since, it has overwritten the difference, so the server is marked in any case.
    bool contested = false;
};
// R38: CHECKPOINT, so that the stop that follows is short.
struct checkpoint_server {
    boot_time deadline{};
    bool optional = false;  // the stop follows even if it fails
};
// R38: fast stop, watched. If it still runs at `deadline`, ok is false and `text` says why. The
// result's position is where the shutdown checkpoint's record starts. The server can still start as
// the primary that it was, so the switchover can be undone.
struct stop_server {
    boot_time deadline{};
    bool follows_progress = false;  // R42: the deadline moves while the shutdown advances
    node_id successor = 0;          // its walsender is never ended
};
// R38: standby.signal is on disk and the start check says no, so the stopped server can only come
// up as a standby.
struct seal_server {};

// The next three run at a feature's request (change_server).
struct shut_down_server {
    duration stall_limit{};  // from the last progress of the shutdown
    bool immediate = false;
    bool restarts = false;  // the next start is the second half of a restart
};
// Up as the primary that it was, on its own timeline.
struct start_primary {};
// A step of the operation that has borrowed the server.
struct lend_server {
    std::uint64_t loan = 0;
};

using server_task = std::variant<freeze_server, fence_server, start_standby, restart_server,
                                 promote_server, follow_upstream, rejoin_server, set_commit_rule,
                                 catch_up, salvage_wal, checkpoint_server, stop_server, seal_server,
                                 verify_wal, shut_down_server, start_primary, lend_server>;

}  // namespace repld
