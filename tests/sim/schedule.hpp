// The parts of one run of the simulator: hosts, settings, noise and faults, all plain data. A
// schedule and its seed decide a run byte for byte; generating, shrinking and telling work on this
// form.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/rules.hpp"
#include "core/settings.hpp"
#include "core/types.hpp"

namespace repld::sim {

// One thing that happens at a moment. `a` and `b` are nodes; `lasts` ends it by itself (0: until
// everything is healed at `schedule::calm_at`); the meaning of `amount` depends on the kind.
enum class fault_kind {
    // network
    cut_link,     // a <-> b
    cut_one_way,  // a -> b is lost, b -> a passes
    cut_node,     // a from everybody
    partition,    // the nodes in bit mask `amount` (bit id-1) from all others
    flap_link,    // a <-> b: down and up in turns of about `amount` ms
    slow_link,    // a -> b: every message takes up to `amount` ms more
    storm,        // everywhere: loss of `amount` percent, duplicates and delays up to a second
    delay_kind,   // messages of the variant index `b` from a (0: anybody) take `amount` ms more
    cut_stream,   // WAL streaming a <-> b only; daemons hear each other
    // processes
    kill_daemon,      // SIGKILL; a new one after `amount` ms
    stop_daemon,      // SIGTERM: steps down; a new one after `amount` ms
    pause_daemon,     // SIGSTOP
    pause_guard,      // SIGSTOP of the guard alone
    pause_both,       // daemon and guard; PostgreSQL goes on
    kill_guard,       // a new one after `amount` ms, that reads the deadline file
    kill_both,        // daemon and guard; new ones after `amount` ms
    kill_postmaster,  // SIGKILL; a busy backend outlives it by up to `amount` ms
    hang_postgres,    // SIGSTOP of all of PostgreSQL
    kill_backend,     // PostgreSQL recovers by itself
    // machine
    pause_machine,    // BOOTTIME stands still, the wall clock of the world does not
    suspend_machine,  // both go on
    reboot,  // back after `amount` ms; PostgreSQL is started by the machine at a random moment
    power_cut_all,  // every host; each back at its own moment within `amount` ms
    copy_host,      // a copy of a's machine starts beside it
    wall_jump,      // CLOCK_REALTIME of a by `amount` ms
    // disk
    disk_fails,  // writes of the state file fail
    disk_slow,   // they take `amount` ms
    disk_lies,   // the last write is lost by the crash that comes with it (fsync was honest: a
                 // write under way)
    state_rolled_back,  // the state file of `amount` ms ago comes back with a restart
    host_restored,      // state file and data directory of `amount` ms ago come back with a reboot
    state_corrupt,      // unreadable: the daemon refuses to vote until it is removed by the end
    disk_full,          // promotion and WAL writing of a's PostgreSQL stop
    // PostgreSQL
    pause_replay,    // of a standby
    slow_promotion,  // the next one takes `amount` ms
    failing_promotion,
    slow_reload,      // processes of a's PostgreSQL read a changed setting up to `amount` ms late
    slow_stop,        // the next fast stop hangs
    promote_by_hand,  // pg_promote by a person
    start_by_hand,    // a stopped former primary is started as it is
    // people
    set_lease,        // lease_duration to `amount` ms (heartbeat_interval fits)
    set_synchronous,  // `amount` standbys; b = 1: strict
    add_node,         // the spare host a joins
    remove_node,      // a
    choose_voter,     // a; amount 0 automatic, 1 always, 2 never
    pause_cluster,    // `amount` ms at most; 0: until resumed
    resume_cluster,
    resume_by_force,  // on node a: only given when a person would have fenced the old primary first
    switchover,       // to a
    fence_command,    // from now on a's fence_command works (b = 1) or fails (b = 0)
    choose_upstream,  // a is to stream from b; b = 0: from the primary
    // From here on the operator does what `cluster explain` recommends.
    lose_hosts,       // those in the bit mask `amount`, but not the last one with usable data
    lost_hosts_boot,  // `amount` ms after a quorum is forced; for `lasts` they reach only each
                      // other
    // Attributes of members. The operator reverts each of them at the end.
    drain_node,    // a
    stop_drained,  // the operator stops PostgreSQL on a, if a is out of service
    demote_node,   // a gets priority 0
    exclude_node,  // a may not be a synchronous standby
    move_node,     // a moves to the location of b
    // The hosts in the bit mask `amount` lose power together. If the cluster was healthy, it must
    // accept writes again before they return.
    outage,
    shut_down,         // a's host, in order and within `lasts`; back after `amount` ms
    restore_archives,  // a test restore archives the history file of the next timeline
    features_ask,      // a's features request changes of its server, at random moments
    server_quirk,      // a's server gets the quirk `amount`
    // WAL that is not the cluster's
    archive_down,    // restore_command fails as for a missing file
    twin_archives,   // an outside server archives segments; `amount` 0: next timeline, 1: current
    archive_purged,  // of foreign history files; `amount` 1: of foreign segments too
    drill,           // a leaves, is promoted, and joins after `lasts`; `amount` 1: with the archive
    torn_record,     // a will skip the beginning of its next timeline
    repairs_diverge,  // a's clones from a backup; `amount` 1: all repairs, until an operator acts
    // R53. Without `lasts` the first two go on through the calm.
    far_host,       // round trips to a take up to `amount` ms more
    slow_fsync,     // each one on a takes up to `amount` ms
    expect_steady,  // from now on no running primary may be fenced, and no switchover may fail
    // R54. The record that a got `amount` ms ago turns invalid, and with it all after it. Replay
    // finds that out, or a start; after `lasts` a restartpoint has passed it.
    damage_wal,
    // R56, R57
    narrow_stream,   // a receives at most `amount` kB of WAL a second
    owners_list,     // the primary's owner makes commits wait for a, with a list of their own
    expect_commits,  // a writable primary acknowledges a commit at least every `amount` ms
    expect_copies,   // a standby confirms every commit
    unlogged_rows,   // R58: every primary has some from now on; `amount` 1: none may be lost
    count_
};

enum class quirk {
    many_subtransactions,  // as a standby it does not open on its own WAL
    stuck_replay,          // until it is restarted
    pinned_timeline,       // recovery_target_timeline, until repld restarts it
    wal_removed,           // on its upstream; the archive has it later
    package_upgrade,       // it is not to be started, and has announced a stop
    slow_disk,
    borrowed,  // by an operation
    stopped_by_hand,
    shut_out,  // repld cannot log in
    unfit,
    unit_restart,   // of a primary that has no fit successor
    stalled_flush,  // of a primary, for almost recovery_limit already
    older_copy,     // a primary's mark says so
    delayed,
    restores,
    refused_as_standby,
    address_taken,   // by another database
    cannot_start,    // it dies, or is shut down if it is the primary, and every start fails
    volume_missing,  // it dies, and its data directory cannot be read or written
    start_hangs,     // it dies, and its next start does not advance
    stalled_disk,    // repld's queries wait, as for a lock that is held across an fsync
    count_
};

struct fault {
    duration at{};
    fault_kind kind{};
    node_id a = 0;
    node_id b = 0;
    duration lasts{};
    std::int64_t amount = 0;
    bool operator==(const fault&) const = default;
};

struct host_setup {
    bool data = true;
    bool member = true;  // otherwise it is a spare until add_node
    int priority = 100;
    std::int64_t rate_ppm = 0;  // of its clock, against true time
    duration disk_delay = std::chrono::milliseconds(1);
    std::string location = "default";
    bool operator==(const host_setup&) const = default;
};

// Weaknesses of the world that only the simulator can switch on: the mutants of adapters, of
// the guard and of the operating use them.
enum class weakness {
    reload_taken_for_effect,   // set_commit_rule says done when the reload returns (R21)
    position_understated,      // after a restart: where replay stands (R15)
    position_of_upstream,      // the upstream's timeline before a record of it is on disk (R15)
    guard_off,                 // it never fires (R30)
    token_survives_copy,       // a copied machine has the token (R7)
    old_daemon_survives,       // taking over kills nobody: its SQL and children act later (R31)
    postgres_picks_timelines,  // R26
    no_boot_rule,              // a server starts in its former role (R32)
    fence_leaves_backends,     // a fence that does not wait for the last backend (R13)
    catch_up_counts,           // catch_up streams under a name of the commit rule (R16)
    gaps_not_archived,         // numbers left out have no history file in the archive (R26)
    gaps_archived_at_once,     // the lowest first (R26)
    archive_not_asked,         // a promotion takes a number that the archive holds (R26)
    keeps_stop_position,       // the shutdown checkpoint counts after the next start, too (R15)
    rewind_marker_ignored,     // a start does not look for an interrupted rewind
    closed_server_waits,       // a consistent server that does not open counts as starting
    name_not_withheld,         // a standby with a torn record streams under its own name (R20)
    wal_not_compared,          // with the primary's, after a start or when the stream stalls (R26)
    count_
};
using weakness_set = std::bitset<static_cast<std::size_t>(weakness::count_)>;

struct schedule {
    std::uint64_t seed = 1;         // of all fine randomness: delays, losses, jitter
    std::vector<host_setup> hosts;  // node id = index + 1; host 1 runs the first primary
    cluster_settings settings;
    bool guard = true;
    // Basic noise, always there: messages take delay_min..delay_max, `loss` and `duplicates` in
    // thousandths.
    duration delay_min = std::chrono::microseconds(200);
    duration delay_max = std::chrono::milliseconds(2);
    unsigned loss = 0;
    unsigned duplicates = 0;
    duration write_interval = std::chrono::milliseconds(10);  // between commits of a client
    std::vector<fault> faults;                                // in order of time
    duration calm_at = std::chrono::seconds(10);   // the liveness phase begins: all faults end
    duration patience = std::chrono::seconds(40);  // it must have healed by then
    rule_set rules_off;                            // of the core
    weakness_set weaknesses;                       // of the world around it
};

// P1: two valid leases or two writable servers. P2: an acknowledged write is missing. P3: more
// lost than the bound says. P5: not healed. reg: a committed value is gone or a promise went back.
// cascade: a standby was pointed into a loop, or at one that may follow an earlier leader (R27).
// archive: a restore from it would end on a timeline that never was (R26).
enum class checker {
    p1_leases,
    p1_writers,
    p2_lost_write,
    p3_lost_too_much,
    p4_clock,
    p5_not_healed,
    register_lost_value,
    register_promise_back,
    invariant_sync_set,
    cascade,
    archive,
    era,      // R41: a node went back to an earlier era, or that era's data was discarded unasked
    no_exit,  // R43: the recommended commands do not lead to exactly one primary
    availability,  // R44 to R46: an outage that the cluster was set up for needs an operator
    repointed,     // R18: at an earlier leader, after a promise
    half_rewound,  // such data was started
    not_rejoined,  // a data node stays out although nothing forbids its return
    crash
};

struct finding {
    checker by{};
    duration at{};
    std::string text;  // one sentence, with node names and figures
};

struct outcome {
    std::vector<finding> findings;  // the run ends at the first safety finding
    bool healed = false;
    duration ended{};
    std::uint64_t events = 0;  // steps of all cores
    std::uint64_t elections = 0, promotions = 0, writes = 0, writes_lost = 0;
    // Every event of the run in one number: the same for the same schedule, always.
    std::uint64_t fingerprint = 0;
    // With recording::decisions: all that the cores have decided, in one number.
    std::uint64_t decisions = 0;
    std::uint64_t observed = 0;  // likewise: fields_set() of all observations
    // With recording::story: sentences, in order of time.
    struct line {
        duration at{};
        std::string who;
        std::string text;
    };
    std::vector<line> story;
};

struct recording {
    bool story = false;
    bool decisions = false;
};

// Deterministic; thread-safe as long as each thread runs its own schedules (rules_off is per
// thread and set from the schedule for the time of the run).
[[nodiscard]] outcome run(const schedule& what, recording kept = {});

// --- text form: used by stories, by shrunk failures, by --schedule FILE
// ---------------------------
[[nodiscard]] std::string to_text(const schedule& what);
[[nodiscard]] std::string name_of(fault_kind kind);
[[nodiscard]] std::string name_of(weakness w);
[[nodiscard]] std::string name_of(checker c);
[[nodiscard]] std::string name_of(rule r);
[[nodiscard]] std::string sentence(const fault& f);  // "the link between n1 and n2 is cut"

}  // namespace repld::sim
