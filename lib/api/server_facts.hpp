// What a data node reports about its PostgreSQL server to operators and to the checks before an
// operation. The SQL in daemon/server/inspect/server_facts.cpp builds JSON with the same keys.
#pragma once

#include <map>

#include "api/archive.hpp"
#include "api/command.hpp"

namespace repld::api {

using setting_values = std::map<std::string, std::string>;

struct slot_facts {
    std::string name;
    std::string type{};  // slot_type
    bool active = false;
    std::optional<std::string> wal_status{};
    std::optional<std::int64_t> retained_bytes{};
    // PostgreSQL 17 and later. A copy that is still temporary does not count as synced, because a
    // promotion drops it (src/backend/replication/logical/slotsync.c).
    std::optional<bool> failover{};
    std::optional<bool> synced{};
    bool is_stranded = false;  // synced, on a standby whose settings keep the sync worker off
    bool is_copy = false;      // maintained by slot_failover; only in a report for `doctor`
    bool is_polled = false;    // advanced lately without a walsender; likewise

    [[nodiscard]] bool is_logical() const { return type == "logical"; }
    [[nodiscard]] bool is_lost() const { return wal_status == "lost"; }
    [[nodiscard]] bool is_synced() const { return synced.value_or(false); }
    void fields(auto& field) {
        API_FIELDS(name, type, active, failover, synced);
        field("status", wal_status);
        field("kept", retained_bytes);
        field.if_set("stranded", is_stranded);
        field.if_set("copy", is_copy);
        field.if_set("polled", is_polled);
    }
};

struct walsender_facts {
    std::string name;  // application_name
    std::string state{};
    std::optional<std::int64_t> lag_bytes{};  // only on a primary

    void fields(auto& field) { API_FIELDS(name, state, lag_bytes); }
};

// An entry in [databases] that route_command is not known to write.
struct pooler_entry {
    std::string name;
    std::string host;
    std::string port;
    bool is_local = false;    // the address means the host of the node that reports it
    bool may_follow = false;  // route_command may write it

    void fields(auto& field) { API_FIELDS(name, host, port, is_local, may_follow); }
};

struct pooler_facts {
    std::string name;
    std::optional<std::string> failure{};     // why its console does not answer
    bool aborts = false;                      // with a failure: a switchover would be aborted
    std::string missing_limits{};             // the TCP timeouts that it does not set
    bool may_have_siblings = false;           // other processes may share its port
    std::vector<pooler_entry> own_entries{};  // without those that are accepted
    std::int64_t tcp_user_timeout_ms = 0;

    void fields(auto& field) {
        API_FIELDS(name);
        API_FIELDS_IF_SET(failure);
        if (failure) return field("aborts", aborts);
        API_FIELDS(missing_limits, may_have_siblings);
        API_FIELDS_IF_SET(own_entries, tcp_user_timeout_ms);
    }
};

// Empty on a witness.
struct server_facts {
    // Set if the server could not be queried.
    std::optional<std::string> failure{};
    std::string hint{};

    std::size_t pooler_count = 0;
    std::vector<pooler_facts> poolers{};
    std::optional<std::int64_t> database_size{};
    // The slots that repld is about to create. Only in a report for `doctor`.
    std::optional<std::vector<std::string>> slots_coming{};

    // max_connections and its like. The remaining members are valid only if answered().
    std::optional<std::map<std::string, std::int64_t>> limits{};
    int server_version = 0;
    bool in_recovery = false;
    std::string data_directory{};
    bool wal_log_hints = false;
    bool data_checksums = false;
    // The checked settings as they will be after a restart.
    setting_values next_start{};
    // Those of them that a clone inherits, because their file is in the data directory.
    setting_values copied{};

    std::int64_t apply_delay_ms = 0;
    bool replay_paused = false;
    std::optional<std::int64_t> replay_bytes_behind{};
    std::optional<std::vector<std::string>> replay_held_by{};  // sessions that a promotion ends

    std::int64_t sessions = 0;
    std::int64_t long_transactions = 0;
    std::optional<double> longest_seconds{};
    std::int64_t prepared = 0;
    std::int64_t backups = 0;
    std::int64_t origins = 0;  // replication origins

    std::string archive_mode{};
    bool archive_failing = false;
    std::optional<std::string> archive_failed_wal{};
    std::int64_t archive_ready = 0;
    std::optional<archive_verdict> archive_path{};  // only on a primary that archives

    std::vector<slot_facts> slots{};  // without the rewind slot
    // Its wal_status. Nothing: it is missing.
    std::optional<std::string> rewind_slot = std::string();
    std::vector<walsender_facts> senders{};

    // From the disk; nothing if that did not answer.
    std::optional<std::uint64_t> free_bytes{};
    std::optional<bool> serves_configured_directory{};
    std::optional<std::vector<std::string>> unreadable_directories{};
    std::optional<std::vector<std::string>> exposed_directories{};  // pg_rewind would delete them

    [[nodiscard]] bool answered() const { return limits.has_value(); }
    [[nodiscard]] bool empty() const { return !answered() && !failure; }
    // 0: not known.
    [[nodiscard]] std::int64_t limit(const std::string& setting) const {
        return limits && limits->contains(setting) ? limits->at(setting) : 0;
    }
    // This standby has a copy of that logical slot which survives a promotion.
    [[nodiscard]] bool has_synced_slot(const std::string& name) const {
        for (const slot_facts& slot : slots)
            if (slot.name == name) return slot.is_synced() && !slot.is_lost();
        return false;
    }

    void fields(auto& field) {
        API_FIELDS_IF_SET(failure);
        if (failure) field("hint", hint);
        API_FIELDS_IF_SET(slots_coming, limits);
        field.if_set("poolers", pooler_count);
        field.if_set("pooler_checks", poolers);
        if (!answered()) return field.if_set("database_size", database_size);
        API_FIELDS(database_size, server_version, in_recovery, data_directory, wal_log_hints,
                   data_checksums, next_start, copied, apply_delay_ms, replay_paused,
                   replay_bytes_behind, sessions, long_transactions, longest_seconds, prepared,
                   backups, archive_mode, archive_failing, archive_failed_wal, archive_ready, slots,
                   rewind_slot, senders);
        API_FIELDS_IF_SET(replay_held_by, free_bytes, serves_configured_directory, archive_path,
                          origins);
        field.if_set("closed_folders", unreadable_directories);
        field.if_set("exposed_folders", exposed_directories);
    }
};

struct server_facts_request : no_fields {
    static constexpr command_spec command{.name = "server facts", .callers = caller::cluster};
    using response = server_facts;
};

// Errors that keep PostgreSQL from starting again.
struct config_file_errors {
    std::vector<std::string> settings{};
    std::vector<std::string> hba{};

    void fields(auto& field) {
        field("file_errors", settings);
        field("hba_errors", hba);
    }
};

// The role with which the other nodes log in.
struct role_facts {
    bool login = false;
    bool replication = false;
    bool superuser = false;
    bool monitors = false;  // it is a member of pg_monitor
    bool expired = false;
    std::vector<std::string> excess_privileges{};
    std::vector<std::string> missing_grants{};  // functions that pg_rewind needs

    void fields(auto& field) {
        API_FIELDS(login, replication, superuser, monitors, expired);
        field("more", excess_privileges);
        field("not_granted", missing_grants);
    }
};

struct config_facts {
    std::string version{};
    std::optional<role_facts> role{};  // nothing: it does not exist
    std::string wal_level{};
    bool hot_standby = false;
    bool full_page_writes = false;
    bool fsync = false;
    std::vector<std::string> repmgr_roles{};
    bool repmgr_preloaded = false;
    std::vector<std::string> tablespaces{};
    std::vector<std::string> pending_restart{};
    std::vector<std::string> subscriptions{};  // enabled ones
    std::vector<std::string> local_commits{};  // roles and databases without synchronous commits
    // Settings that repld has changed temporarily.
    std::optional<std::vector<std::string>> held_settings{};
    config_file_errors file_errors{};
    std::optional<std::string> synchronous_standby_names{};  // [previous release] Optional.

    void fields(auto& field) {
        API_FIELDS(version, role, hot_standby, full_page_writes, fsync, repmgr_roles,
                   repmgr_preloaded, tablespaces, pending_restart, subscriptions, local_commits);
        API_FIELDS_IF_SET(held_settings, synchronous_standby_names);
        field.required("wal_level", wal_level);
        file_errors.fields(field);
    }
};

}  // namespace repld::api
