// Everything that observes the local server or changes its role, in an SQL session that nothing
// else uses. Only the server's owner (daemon/server) holds this type; features see its base class.
//
// The limits of a start, a stop and a promotion move while the server makes progress (R42). fence()
// needs no connection and waits for no other operation. Cancel the others before you call it, since
// it would only undo their effects.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <utility>

#include "postgres/server/server.hpp"

namespace repld::postgres {

// Asks another host for some bytes of its WAL, from a position on. Position 0/0 stands for the
// history file of that timeline.
using wal_giver = std::function<task<result<std::string>>(wal_position from, duration limit)>;

// In the data directory after hand_over(): the password of the standbys.
inline constexpr const char* standby_passfile = "standby.pgpass";

class server_controller : public local_server {
public:
    server_controller(asio::any_io_executor executor, server_settings settings)
        : local_server(std::move(executor), std::move(settings)) {}

    // Never fails, and returns by the limit even if the postmaster, its backends or the disk hang.
    // A state that cannot be found out is `unknown`, with a reason. That is not the state of a
    // server that only accepts no session of repld's (proof_of_life.hpp): see by_files. Takes one
    // round trip on a standby or primary in quiet times. Arms watch() again when it meets a new
    // postmaster. `stopped` means certainly dead: no postmaster and no process of the data
    // directory. Changes nothing: see server_controller::maintain().
    [[nodiscard]] task<observation> observe(duration limit);

    // Whether a new session would be accepted. A persistent session hides a fault there until the
    // daemon restarts. One call at a time. Errors: those of connection::open(); a login that hangs
    // is timed_out.
    [[nodiscard]] task<result<void>> check_login(duration limit);

    // Calls `on_death` on the event loop within milliseconds of the death of the postmaster that
    // observe() saw last. Backends may still live: observe() tells. Replaces an earlier call. If
    // there was none, it takes effect with the next observe().
    void watch(std::function<void()> on_death);

    // After that event: whether it was a clean shutdown or a crash, as a clause for operators.
    [[nodiscard]] task<std::string> describe_exit(duration limit);
    // Calls `on_change` on the event loop within milliseconds when a file appears or vanishes that
    // decides the role of the server (standby.signal, recovery.signal, promote, postmaster.pid),
    // also if repld did not do it; and when a walreceiver that streamed has ended. Replaces an
    // earlier call. observe() arms it, and must still be called regularly: events may be missed.
    void watch_files(std::function<void()> on_change);
    // False: it is not armed, or the system does not offer it.
    [[nodiscard]] bool sees_files() const noexcept;

    // Sets the application_name of each member. observation.core.standbys uses it from now on.
    void know_members(member_names names);

    // R31: ends every session of this role with the name repld, except the failover's, and waits
    // until they are gone. One of them may have an unread statement of an earlier daemon. Call this
    // before this daemon opens connections of its own. Returns their number. Errors: timed_out,
    // postgres, unreachable.
    [[nodiscard]] task<result<unsigned>> end_earlier_sessions(duration limit);

    // R21, on a primary: ends connections of other servers that use this member's name while the
    // member itself streams. Returns their addresses, for people; empty: there were none. Errors:
    // those of a statement.
    [[nodiscard]] task<result<std::string>> terminate_duplicate_walsenders(node_id id,
                                                                           duration limit);

    // Runs one statement in the failover's session, and returns the first value of its result.
    [[nodiscard]] task<result<std::string>> failover_query(std::string sql, duration limit,
                                                           disk_wait waits);
    // On a primary. Errors: those of a statement.
    [[nodiscard]] task<result<void>> clear_primary_conninfo(duration limit);

    // After an observation: corrects the mark of membership, keeps a spare file for standby.signal,
    // and wakes recovery that rests between two timelines.
    [[nodiscard]] task<void> maintain(const observation& seen, duration limit);
    // R26: puts the gate into restore_command, or takes it out. Call this when the server has read
    // its configuration. Errors: those of a statement, io, corrupt.
    [[nodiscard]] task<result<gate_obstacle>> keep_gate(bool wanted, observation seen);

    // R14: empties primary_conninfo durably, waits until the walreceiver is gone (checked twice),
    // then returns the position. Errors: refused (not in recovery), timed_out (also if the position
    // is not known yet; the text says why), unreachable, postgres, io. After an error the setting
    // may be empty; another call continues. `drain`: so long a walreceiver may go on, to end by
    // itself.
    [[nodiscard]] task<result<wal_position>> freeze(duration limit, duration drain = {});
    // The last freeze found the disk full.
    [[nodiscard]] bool lacks_space() const;

    // R29: puts standby.signal on disk, then ends every process of the server: fast stop for the
    // first 40 % of the time, immediate stop until 70 %, then SIGKILL until two looks find no
    // process. Success: certainly nothing runs, and standby.signal is there. Also correct for a
    // dead server. Errors: timed_out, io. Goes on killing for one second past the deadline.
    // `orphans`: for the children of a dead postmaster. After `exiting`, call await_exits() before
    // anything else is done with the data directory.
    [[nodiscard]] task<result<void>> fence(boot_time deadline, std::string why,
                                           ended_when orphans = ended_when::gone);
    // Returns at once unless such a fence came before.
    [[nodiscard]] task<void> await_exits(duration limit);

    // A planned stop, by the service command if there is one, else by signal. `limit` counts from
    // the last progress of the shutdown; walsenders that hold it up are ended. Errors: timed_out
    // (the server was told to stop and may still do it), io.
    [[nodiscard]] task<result<void>> stop(stop_mode mode, duration limit);

    // Makes the next start the second half of a restart: it uses the service command for that, if
    // there is one. The server is stopped by then, so its files decide its role.
    void start_by_restart();
    // This daemon started the running postmaster, on the data of a primary that had crashed.
    [[nodiscard]] bool started_after_primary_crash() const;

    // Starts the server as a standby, without an upstream unless one is given. A rewound server
    // needs one: it is inconsistent, and accepts no connections, until it has the WAL that its
    // source wrote meanwhile. Keeps the WAL that a later rewind needs until follow(). Precondition:
    // stopped, otherwise refused. Returns when the server accepts connections, or stays closed
    // (observation::closed). `limit` counts from the last progress of recovery. Errors: refused,
    // timed_out, those of why_not_start(), io (it did not start; the detail quotes its log).
    [[nodiscard]] task<result<void>> start_as_standby(duration limit);
    [[nodiscard]] task<result<void>> start_as_standby(duration limit, upstream_target upstream);

    // Starts a former primary as a primary again, on its own timeline. Only allowed under a lease
    // that is still valid. Precondition and errors as for start_as_standby().
    [[nodiscard]] task<result<void>> start_as_primary(duration limit);

    // R26: the server is writable on this timeline, or a higher one if the archive has it. The
    // deadline moves with the progress of replay. Errors: refused (not a standby, or its timeline
    // is not below), timed_out (it may still be promoted: fence it), postgres, io, needs_person (it
    // took a lower timeline). R54: it stays a standby, with an error of the kind data_damaged, if
    // its replay cannot reach `reach`.
    [[nodiscard]] task<result<promotion>> promote(timeline_id timeline, boot_time deadline,
                                                  lsn reach = {});

    // Points a standby at `conninfo` (with its application_name and passfile) through `slot` ("":
    // none), by one reload. Does nothing if both are set already. Releases the WAL that
    // start_as_standby() kept. Errors: refused (not in recovery), postgres, timed_out, unreachable.
    [[nodiscard]] task<result<void>> follow(std::string conninfo, std::string slot);

    // For a node that has left the cluster: removes everything that repld has put into the server
    // and its directory (docs/footprint.md), and then the mark. The server stays a standby without
    // an upstream until it is promoted by hand. Errors: refused (no standby; nothing was done); any
    // other: the first thing that could not be removed, while the rest was.
    [[nodiscard]] task<result<void>> let_go(duration limit);

    // For a node of a dissolved cluster: replication goes on, but no longer needs repld. `passfile`
    // is copied to standby_passfile; empty: repld has none. A primary keeps its list of synchronous
    // standbys. May be repeated. Errors: those of a statement, io.
    [[nodiscard]] task<result<void>> hand_over(std::string passfile, duration limit);

    // R20, R21: changes the rule that a commit waits for, and returns when it is seen in effect: no
    // process of the server releases a commit by another rule any more. Between two lists commits
    // wait for some milliseconds, since a walsender that is in both does not show which one it
    // uses. A hold begins and ends as soon as the processes of the server have read a file. On a
    // standby "in effect" means that the checkpointer has the rule, so that the first commit after
    // a promotion waits; its walsenders are not checked. Errors: refused (a name or number that
    // cannot be written; nothing was changed); timed_out, with the process that has not taken up
    // the rule; postgres, unreachable. After a time-out the earlier rule is requested again, except
    // after a hold, or if the new list only has to show yet. That request may take five seconds
    // beyond the deadline on a slow server, since no client can write before. If the call is
    // cancelled half-way, PostgreSQL may hold every commit until the next call.
    [[nodiscard]] task<result<rule_effect>> set_commit_rule(commit_rule rule, member_names names,
                                                            boot_time deadline);

    // R16: streams from `source_conninfo` until `target` is there, without a slot and under a name
    // that no commit rule contains. Then, also after an error, the server is frozen again. Returns
    // its position. If the call is cancelled half-way, the server is not frozen. Errors: refused
    // (no standby), timed_out, and those of freeze(). Progress moves `deadline`, up to `latest`.
    [[nodiscard]] task<result<wal_position>> catch_up(std::string source_conninfo,
                                                      wal_position target, boot_time deadline,
                                                      boot_time latest = {});

    // R35, on the candidate's host: does the same as freeze(), then adds the missing WAL up to
    // `target`, through pg_wal and without a restart. The rest is left out after `stall_limit`
    // without progress. Errors: those of freeze().
    [[nodiscard]] task<result<salvage_report>> salvage(wal_position target, wal_giver give,
                                                       duration stall_limit);

    // R38: a fast stop by signal, watched until the shutdown checkpoint is written. Nothing writes
    // WAL after that. Some processes may live on; seal() ends them. A server that still runs at the
    // deadline is reported, not an error, and goes on stopping. Returns up to a second after the
    // deadline. Also correct for a stopped server. Errors: io (it ended, or stalled for good,
    // without a shutdown checkpoint), timed_out (the data directory does not answer).
    [[nodiscard]] task<result<stop_report>> stop_watched(stop_server order);

    // R38, after stop_watched(): puts standby.signal on disk, so that the server can only start as
    // a standby. Its remaining processes can write nothing. They are ended in the background; only
    // the next start waits for that. Errors: refused (it runs), timed_out, io.
    [[nodiscard]] task<result<void>> seal(duration limit);

    // It lives in another data directory from now on, with other service commands. Precondition:
    // stopped.
    void move_to(std::filesystem::path data_directory, server_settings::service_commands service);
};

}  // namespace repld::postgres
