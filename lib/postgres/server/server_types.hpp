// The settings of local_server, and the results of its looks at the server.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/error.hpp"
#include "core/server.hpp"
#include "core/types.hpp"
#include "postgres/datadir/slot_files.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/wal_fingerprint.hpp"

namespace repld::postgres {

// A session whose commit waits, or waited.
struct sync_wait {
    pid_t pid = 0;
    std::string session{};    // pid and start of the backend: never the same twice
    std::string statement{};  // when the waiting statement began; text, only compared
    std::string user{};
    std::string database{};
    std::string application{};
    bool operator==(const sync_wait&) const = default;
};

enum class note_level { debug, info, warning, error };
// One-line texts without secrets. May be empty. Called on the event loop; must not block or throw.
using note_sink = std::function<void(note_level, std::string)>;

// The mark that the data directory should have (member_mark.hpp).
struct mark_wish {
    enum class kind {
        leave_alone,  // the owner of the server is unknown
        keep,         // it belongs to `owner`
        remove        // `owner` is no longer a member
    };
    kind mark = kind::leave_alone;
    mark_owner owner{};
    bool leads = false;      // its daemon leads, or is about to
    bool may_write = false;  // its server is the primary under a lease
    wal_position flushed{};  // the last position that this node reported as the primary
    std::vector<wal_fingerprint> written{};  // in a pause: records that its server has written
};

struct server_settings {
    std::filesystem::path data_directory{};
    std::filesystem::path bin_directory{};
    std::filesystem::path
        state_directory{};  // has the marker of an interrupted rewind; may be empty
    // Folders that may have programs of another major version. If the data were upgraded (R40),
    // those are used from then on. May be empty.
    std::function<std::vector<std::filesystem::path>(int version)> other_programs{};
    // A local superuser's connection string. Without it: the socket directory and port in
    // postmaster.pid.
    std::optional<std::string> local_conninfo{};
    // Shell command lines that replace pg_ctl, signals and SQL; empty: no replacement. A fence, and
    // a change of settings by repld, never use them.
    struct service_commands {
        std::string start{};
        std::string stop{};
        std::string restart{};
        std::string reload{};
        std::string promote{};
    } service{};
    // The output of a server that pg_ctl starts, before its log collector runs or without one.
    // Empty: "<data_directory>.log", beside the data directory, so that neither base backups nor
    // pg_rewind copy it; in the data directory if that place is not writable.
    std::filesystem::path log_file{};
    note_sink note{};
    // Called when the answer is needed, on the event loop. May be empty.
    std::function<mark_wish()> membership{};
    // The archive has the history files up to this timeline's; 0: not known. May be empty.
    std::function<timeline_id()> archived_history{};
    // The rewind slot does not pass this position. May be empty.
    std::function<lsn()> keep_wal_from{};
    // If the WAL that a switchover leaves unarchived can be archived later: how long it waits for
    // the command that is running.
    std::function<std::optional<duration>()> leaves_backlog = [] { return std::nullopt; };
    // repld-gate, which each start as a standby puts into restore_command. Empty: none.
    std::filesystem::path gate_program{};
    // Logical slots to install before a start as a standby. May be empty.
    std::function<slots_to_load()> slots{};
    // The primary's value of origin_limit_name(); 0: not known. Call it on the event loop.
    std::function<int()> primary_origin_limit = [] { return 0; };
    // Written to postgresql.auto.conf before each start as a standby; see also keep_settings().
    std::map<std::string, std::string> standby{};
    // The cluster setting (R52). Call it on the event loop.
    std::function<bool()> file_edits = [] { return true; };
    // R53: added to the time limit of a durable change.
    std::function<duration()> disk_allowance = [] { return duration::zero(); };
};

// A row of pg_stat_replication. Positions are invalid (0) where the server says NULL.
struct sender_facts {
    pid_t pid = 0;
    std::string application_name{};
    std::string state{};  // "streaming", "catchup", "backup", ...
    std::string client_address{};
    lsn sent{};
    lsn flush{};
    lsn replay{};
    std::string sync_state{};
    int sync_priority = 0;
    std::string last_reply{};  // by the standby's clock; only compared
    bool logical = false;
    bool operator==(const sender_facts&) const = default;
};

struct slot_facts {
    std::string name{};
    bool active = false;
    bool physical = true;
    lsn restart{};
    std::string wal_status{};  // "reserved", "extended", "unreserved", "lost"; may be empty
    bool holds_rows = false;   // its last user's hot_standby_feedback: VACUUM waits for it
    bool operator==(const slot_facts&) const = default;
};

// Facts of a server in recovery.
struct recovery_facts {
    bool in_recovery = false;
    bool promotion_under_way = false;  // in recovery, and told to leave it
    lsn receive{};                     // pg_last_wal_receive_lsn
    lsn replay{};                      // pg_last_wal_replay_lsn
    timeline_id received_timeline = 0;
    pid_t walreceiver = 0;
    std::string walreceiver_status{};  // "streaming", "waiting", ...
    std::string sender_host{};
    int sender_port = 0;
    bool gap_unknown = false;  // R25: pg_wal could not be checked, so its position does not count
    bool replay_paused = false;
    bool awaits_apply_delay = false;   // replay is waiting for recovery_min_apply_delay
    bool has_recovery_target = false;  // recovery ends there, whatever WAL has been received
    std::optional<double> last_replay_age_seconds{};  // since the commit time of the last replayed
};

// The parameters that only a session can read.
struct session_parameters {
    std::string wal_level{};
    bool wal_log_hints = false;
    bool data_checksums = false;
    int max_wal_senders = 0;
    int max_replication_slots = 0;
    int origin_limit = 0;  // see origin_limit_name()
    std::string archive_mode{};
    std::string restore_command{};  // the user's
    bool gated = false;             // recovery runs it through the gate
    std::string apply_delay{};      // recovery_min_apply_delay, with its unit; "0": none
};

// Known from a session or from the files. Zero or empty if neither was read.
struct server_parameters {
    int server_version = 0;  // 150004
    std::uint64_t system_identifier = 0;
    std::uint64_t wal_segment_size = 0;  // bytes
    std::string primary_conninfo{};      // may hold a password: never log it
    std::string primary_slot_name{};
    std::string synchronous_standby_names{};
};

// `core`, `postmaster` and `shut_down` are set in every state. The rest comes from the answer that
// made core.state standby or primary, and is otherwise absent, zero or empty.
struct observation : recovery_facts, server_parameters {
    // The facts for the core's decisions. `upstream` stays 0, since only the caller knows node ids.
    server_observation core{};
    pid_t postmaster = 0;        // 0: none lives
    bool shut_down = false;      // stopped in order: it removed its postmaster.pid
    bool shutting_down = false;  // the postmaster lives, and was told to stop
    // Nothing: the server is down or accepted no session. Draw no conclusion from that.
    std::optional<session_parameters> parameters{};
    // Of the session that answered; empty without one.
    std::string loaded_at{};   // of the configuration files; only compared
    std::string started_at{};  // of the postmaster; tells the servers of one cluster apart
    std::string config_file{};
    bool session_is_walsender = false;  // the failover's, which is not in `senders`
    // No session was accepted, for the reason in `login_failure`. Everything comes from files and
    // processes, and core.standbys is not known.
    bool by_files = false;
    std::optional<error> login_failure{};
    bool files_lack_restore_command = false;  // only with `by_files`
    bool reads_lost_rows = false;  // it is stopped, but the temporary server has its data
    bool closed = false;       // a standby by files, which is consistent but accepts no client yet
    std::string replaying{};   // the WAL segment, while it starts
    lsn wal_end{};             // primary: flushed; standby: the larger of receive and replay
    lsn insert{};              // primary: pg_current_wal_insert_lsn
    bool writes_wal = false;   // primary: a process is writing or syncing WAL
    timeline_id timeline = 0;  // primary: current; standby: of the last replayed record
    // A standby in a pause: the last one it had replayed when its stream ended; from the daemon.
    std::optional<wal_fingerprint> last_record{};
    std::vector<sender_facts> senders{};
    std::vector<slot_facts> slots{};
    std::vector<sync_wait> sync_waits{};       // primary: commits that wait for standbys
    std::vector<sync_wait> cancelled_waits{};  // found by this look; each is reported once
    std::string
        unprotected{};  // why recovery runs restore_command without the gate; from the daemon

    // Each is false if the parameter is unknown, so none is the negation of another.
    [[nodiscard]] bool archive_mode_is(std::string_view mode) const {
        return parameters && parameters->archive_mode == mode;
    }
    [[nodiscard]] bool has_archiving() const {
        return parameters && parameters->archive_mode != "off";
    }
    [[nodiscard]] bool has_restore_command() const {
        return parameters && !parameters->restore_command.empty();
    }
    [[nodiscard]] bool lacks_restore_command() const {
        return parameters ? parameters->restore_command.empty() : files_lack_restore_command;
    }
    [[nodiscard]] bool is_gated() const { return parameters && parameters->gated; }
    [[nodiscard]] bool lacks_rewind_support() const {
        return parameters && !parameters->wal_log_hints && !parameters->data_checksums;
    }
};

// Why recovery runs restore_command without the gate.
enum class gate_obstacle { none, needs_restart, command_line, no_program };

// The application_name with which each member streams.
using member_names = std::map<node_id, std::string>;

// A commit rule that is in effect.
struct rule_effect {
    // Primary: the end of flushed WAL, read after the rule took effect. Invalid on a standby.
    lsn position{};
    // The earlier rule acknowledged no commit after this moment. Zero: that was already so before
    // the call.
    boot_time earlier_ended{};
};

// The result of a planned stop.
struct stop_report {
    bool stopped = false;
    // Stopped: where the shutdown checkpoint's record starts, and on which timeline.
    wal_position checkpoint{};
    std::string kept_by{};  // not stopped: the reason, for people
};

// A promotion that succeeded.
struct promotion {
    timeline_id timeline = 0;
    timeline_id parent = 0;  // of the last record before the fork
    lsn fork{};              // where the timeline begins: the switch point in its history file
    lsn wal_end{};           // flushed, right after the promotion
};

// The result of a salvage.
struct salvage_report {
    wal_position position{};  // of this server now
    std::uint64_t bytes = 0;  // fetched
    std::string missing{};    // the reason if some WAL is missing, for people
};

// The upstream of a standby; empty: none.
struct upstream_target {
    std::string conninfo{};
    std::string slot{};
};

enum class stop_mode { fast, immediate };
// The kernel takes a process apart after its last instruction. That lasts long if it has used
// gigabytes of shared buffers, and no server can start in the data directory meanwhile.
enum class ended_when { gone, exiting };

}  // namespace repld::postgres
