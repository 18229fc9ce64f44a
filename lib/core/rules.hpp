// The switches of the rules; docs/design tells each rule and the schedule that it prevents. In the
// library that the daemon links they are constants: no configuration can turn a rule off. The tests
// link a second build of the same sources, with REPLD_RULE_SWITCHES, in which every rule can be
// turned off to show that a check notices.
#pragma once

#include <bitset>

namespace repld {

enum class rule {
    durable_before_answer,         // R1 Durable first
    equal_ballot_other_attempt,    // R2 One attempt per ballot
    version_order,                 // R3 Order of values
    heartbeat_raises_promise,      // R4 Answers raise the promise
    rounds_only_go_up,             // R4 Answers raise the promise
    adopt_newest,                  // R5 Newest value adopted
    larger_figure_kept,            // R6 Granting a lease
    lease_blocks_others,           // R7 A lease blocks others
    token,                         // R7 A lease blocks others
    lease_from_sending,            // R8 Holding the lease
    drift_factor,                  // R8 Holding the lease
    drift_both_ways,               // R8 Holding the lease: the voter's clock too
    nonvoter_does_not_count,       // R8 Holding the lease
    new_voters_answer_first,       // R8 Holding the lease
    wait_after_start,              // R9 Wait after a start
    token_after_start,             // R9 Wait after a start: the holder shows its token
    closed_ballots,                // R10 Closed ballots
    release_names_ballot,          // R10 Closed ballots
    fence_on_higher_leader,        // R11 A higher ballot
    prepare_again,                 // R11 A higher ballot
    clock_jump,                    // R12 Clocks that jump
    not_writable,                  // R13 Not writable
    frozen,                        // R14 Frozen
    position_known,                // R15 Position known
    not_behind,                    // R16 Not behind
    checked_again,                 // R17 Checked again
    no_thaw,                       // R18 No thaw
    prevote,                       // R19 Pre-vote
    joint_voters,                  // R22 Joint voters
    odd_voters,                    // R23 Odd voters
    identity,                      // R24 Identity and lost state
    generation,                    // R24 Identity and lost state
    generation_keeps_growing,      // R24 Identity and lost state: also in a quiet cluster
    readmitted_takes_value,        // R24 Identity and lost state: the forgotten value
    demote_before_end,             // R29 Stop in time
    granted_figure_counts,         // R8 Holding the lease: the shorter duration counts
    lease_in_prepare,              // R7 A lease blocks others: for prepare alone
    sync_quorum,                   // R20 Quorum of S: q members of S must promise
    candidate_in_s,                // R20 Quorum of S
    rule_before_promotion,         // R20 Quorum of S
    elected_keeps_set,             // R20 Quorum of S
    register_first,                // R21 Three steps: step 1
    rule_in_between,               // R21 Three steps: step 2 before step 3
    flushed_before_shrinking,      // R21 Three steps: step 3
    slack_never_grows,             // R21 Three steps: a change interrupted between its steps
    candidate_measures_itself,     // R16 Not behind: by the positions in the promises
    all_of_s_refuse,               // R16 Not behind: priority 0 too
    catches_up,                    // R16 Not behind
    salvages,                      // R35 Salvage
    loss_as_others_heard,          // R36 Bounded loss: of the last primary
    void_in_s,                     // R25 Void data
    unsure_asks_everybody,         // R25 Void data: data that S cannot do without
    new_ballot_after_consent,      // R10 Closed ballots
    timelines_from_register,       // R26 Timelines
    strayed_is_cloned,             // R26 Timelines: written to without a promotion
    mark_counts,                   // R24 Identity and lost state: in the data directory
    paused_elects_nobody,          // R34 Pause
    pause_confirmed,               // R34 Pause: after a start of the daemon
    guard_armed_first,             // R30 Guard
    upstream_settled,              // R27 Cascades: it must follow the leader
    synchronous_streams_directly,  // R27 Cascades: S streams from the primary
    delayed_stands_back,           // R37 Preferred candidate
    answered_before_start,         // R38 Switchover: an undone one
    old_data_rest,                 // R40 Major upgrade
    waits_for_primary,             // R36 Bounded loss: after a cold start or a shutdown
    eras,                          // R41 Eras
    old_era_data_kept,             // R41 Eras: no rewind without consent
    voters_by_location,            // R44 Votes by location
    standbys_by_location,          // R45 Synchronous standbys by location
    drained_stands_back,           // R46 Drained members: not elected
    votes_without_server,          // R15 Position known: a server that stays down costs no vote
    holder_needs_position,         // R15 Position known: such a vote does not count for S
    origin_proven,                 // R26 Timelines: WAL counts only with a known origin
    shown_not_assigned,            // R26 Timelines: no number that a member has shown
    foreign_data_refused,          // R26 Timelines: another system identifier
    rule_never_weaker,             // R20 Quorum of S: only an announced degradation weakens it
    rule_verified,                 // R20 Quorum of S: compared with the server at every look
    holds_before_stop,             // R28 Commit hold: before a voter's orderly stop
    salvages_when_answered,        // R35 Salvage: without a release, too
    waits_after_shutdown,          // R36 Bounded loss: the primary outlived this host
    votes_lent,                    // R22 Joint voters: a silent voter lends its vote
    reconnect_checked,             // R18 No thaw: nor at a feature's request
    primary_start_checked,         // R32 Boot as a standby: also at a feature's request
    dissolve_agreed,               // R51 Dissolving elects nobody
    join_remembered,               // R26 Timelines: data that joined diverged does not count
    archive_must_answer,           // R26 Timelines: an archive that withholds a known file is down
    foreign_reserved,              // R26 Timelines: no number that a member has seen in the archive
    tainted_archive_unread,        // R26 Timelines: no archive with foreign files of its timeline
    gap_voids_data,                // R25 Void data: it may have confirmed WAL beyond a gap
    repairs_bounded,               // R25 Void data: a repair that has not helped is not repeated
    limits_follow_pace,            // R53 Limits follow measured speed
    grants_while_writing,          // R6 Granting a lease: it does not wait for a new value
    delay_spans_failover,          // R56 Who is waited for: degrade_delay does not start again
    guard_shuts_down,              // R30 Guard: a fast shutdown first, if no daemon runs
    held_wal_kept,                 // R43 An exit from every state: WAL within reach is kept
    confirmed_wal_required,        // R54 Confirmed WAL: no candidate without it
    replays_before_promotion,      // R54 Confirmed WAL: received WAL may be damaged
    shrunk_wal_remembered,         // R54 Confirmed WAL: a node that has lost some is no holder
    loss_stops_repair,             // R55 Evidence of a loss
    unused_fork_void,              // R26 Timelines: a fork without a promotion excludes nobody
    stopped_wal_read,              // R15 Position known: also from the disk of a stopped server
    admits_caught_up,              // R56 Who is waited for: no standby with a backlog
    pace_admits,                   // R56 Who is waited for: but one that keeps pace
    unable_not_awaited,            // R56 Who is waited for: no node that reports that it is unable
    failed_primary_not_awaited,    // R56 Who is waited for: nor a primary that has failed
    replacement_awaited,           // R56 Who is waited for: never alone while another can confirm
    switchover_awaits_primary,     // R56 Who is waited for: the former primary of a switchover
    slow_standby_stays,            // R56 Who is waited for: load removes no standby
    pause_asks_all,                // R34 Pause: it takes the first step of R21
    paused_continues_alone,        // R34 Pause: so that the second one needs no majority
    owners_list_kept,              // R57 Adoption never weakens a server
    stall_is_no_hang,              // R42 Deadlines follow progress: a stall gets recovery_limit
    hung_standby_restarted,        // R15 Position known: also while no election waits for it
    learns_committed_only,  // R9 Wait after a start: meanwhile it takes only committed values
    unlogged_kept,          // R58 Unlogged tables: the last primary is not started as a standby
    unlogged_awaited,       // R58 Unlogged tables: the others wait for it
    resumes_own_history,    // R58 Unlogged tables: it resumes only if no other node has led since
    count_
};

using rule_set = std::bitset<static_cast<std::size_t>(rule::count_)>;

#ifdef REPLD_RULE_SWITCHES
// Per thread, because the simulator runs schedules in parallel.
inline thread_local rule_set rules_off;
[[nodiscard]] inline bool in_force(rule r) {
    return !rules_off.test(static_cast<std::size_t>(r));
}
#else
[[nodiscard]] constexpr bool in_force(rule) {
    return true;
}
#endif

}  // namespace repld
