#include "import/repmgr_options.hpp"

#include <algorithm>

namespace repld::import {
namespace {

// The same sentence serves several parameters.
constexpr std::string_view backup =
    "To clone from Barman, set postgres.clone_command in repld.yaml; by default, repld clones from "
    "a member.";
constexpr std::string_view fenced =
    "A primary that loses its majority fences itself, so standbys need not be counted.";
constexpr std::string_view password =
    "repld stores its role's password in its own password file on every host.";
constexpr std::string_view probe =
    "repld writes over a persistent connection, which also detects a hung disk.";
constexpr std::string_view patient = "Nodes rejoin automatically, without a time limit.";
constexpr std::string_view instead_of_pg_ctl = "Used instead of pg_ctl.";
constexpr std::string_view lag =
    "\"cluster show\" reports lag in bytes and seconds; set alert thresholds in your monitoring.";
constexpr std::string_view archiving = "Set alert thresholds for archiving in your monitoring.";
constexpr std::string_view waits_for_lease =
    "repmgrd waits for reconnect_attempts times reconnect_interval; repld waits for the lease to "
    "expire.";
constexpr std::string_view bdr = "repmgr itself no longer supports BDR.";
constexpr std::string_view tests_only = "Only used for testing.";

std::vector<option_row> carried_over() {
    return {
        {"node_id", fate::file, "node.id", "Unchanged."},
        {"node_name", fate::file, "node.name", "Converted to lower case."},
        {"conninfo", fate::file, "postgres.conninfo",
         "Same address, but repld uses its own role and database and leaves repmgr's alone."},
        {"data_directory", fate::file, "postgres.data_directory", "The data stays in place."},
        {"location", fate::file, "node.location",
         "Among equal candidates, one in the primary's location is preferred."},
        {"priority", fate::file, "node.priority",
         "Among equal candidates, the highest priority wins; 0 is never promoted automatically."},
        {"pg_bindir", fate::file, "postgres.bin_directory",
         "If omitted, it is derived from the version of the data directory."},
        {"service_start_command", fate::file, "postgres.service.start", instead_of_pg_ctl},
        {"service_stop_command", fate::file, "postgres.service.stop", instead_of_pg_ctl},
        {"service_restart_command", fate::file, "postgres.service.restart", instead_of_pg_ctl},
        {"service_reload_command", fate::file, "postgres.service.reload", instead_of_pg_ctl},
        {"log_level", fate::file, "log.level",
         "NOTICE and INFO become \"info\"; ERROR and above become \"error\"."},
        {"event_notification_command", fate::file, "hooks.event",
         "Same placeholders, but with repld's event names."},
        {"event_notifications", fate::file, "hooks.events",
         "Each name is mapped to the closest repld event."},
        {"failover", fate::setting, "failover",
         "Automatic or manual; applies to the whole cluster, not per node."},
        {"monitoring_history", fate::setting, "history",
         "Written to repld.monitoring_history, with the same columns as in repmgr."},
        {"reconnect_attempts", fate::setting, "lease_duration", waits_for_lease},
        {"reconnect_interval", fate::setting, "lease_duration", waits_for_lease},
        {"recovery_min_apply_delay", fate::server, "",
         "A delayed standby stays delayed and is not promoted automatically; for future clones, "
         "use postgres.standby."},
        {"archive_cleanup_command", fate::server, "",
         "Remains in the standby's PostgreSQL configuration."},
        {"restore_command", fate::server, "", "Remains in each server's PostgreSQL configuration."},
    };
}

std::vector<option_row> of_commands() {
    return {
        {"config_directory", fate::nothing, "",
         "repld asks the server for the location of postgresql.conf."},
        {"service_promote_command", fate::nothing, "",
         "repld promotes the server itself, to control the timing and the timeline."},
        {"replication_user", fate::nothing, "",
         "The role in postgres.conninfo, created by \"cluster create\", is also used for "
         "replication."},
        {"replication_type", fate::nothing, "", "repld manages physical replication only."},
        {"use_replication_slots", fate::nothing, "",
         "repld always uses its own slots; slot_retention limits the WAL they retain."},
        {"witness_sync_interval", fate::nothing, "",
         "A witness stores the cluster state itself; there is nothing to copy."},
        {"log_facility", fate::nothing, "",
         "repld logs to stderr, which systemd sends to the journal."},
        {"log_file", fate::nothing, "",
         "repld logs to stderr, which systemd sends to the journal; no rotation is needed."},
        {"log_status_interval", fate::nothing, "",
         "repld logs only changes; \"daemon status\" and \"cluster show\" report the current "
         "state."},
        {"repmgr_bindir", fate::nothing, "", "repld does not run commands on other hosts."},
        {"use_primary_conninfo_password", fate::nothing, "", password},
        {"passfile", fate::nothing, "", password},
        {"pg_ctl_options", fate::nothing, "",
         "Put server options in postgresql.conf or in postgres.service.start."},
        {"pg_basebackup_options", fate::nothing, "",
         "repld runs pg_basebackup with fixed, safe options and keeps the host's configuration "
         "files."},
        {"rsync_options", fate::nothing, "", "repld does not use rsync."},
        {"ssh_options", fate::nothing, "", "The daemons communicate over TLS, not SSH."},
        {"tablespace_mapping", fate::nothing, "",
         "A clone keeps the source's tablespace paths; to change them, pass --tablespace-mapping "
         "to \"node join\" or \"standby clone\"."},
        {"pg_backupapi_backup_id", fate::nothing, "", backup},
        {"pg_backupapi_host", fate::nothing, "", backup},
        {"pg_backupapi_node_name", fate::nothing, "", backup},
        {"pg_backupapi_remote_ssh_command", fate::nothing, "", backup},
        {"barman_server", fate::nothing, "", backup},
        {"barman_host", fate::nothing, "", backup},
        {"barman_config", fate::nothing, "", backup},
        {"primary_follow_timeout", fate::nothing, "",
         "Standbys learn of the new primary from the cluster state and follow it immediately."},
        {"standby_follow_timeout", fate::nothing, "",
         "repld retries until the WAL receiver is streaming."},
        {"standby_follow_restart", fate::nothing, "",
         "Standbys change their upstream with a reload; PostgreSQL 13 and later need no restart."},
        {"shutdown_check_timeout", fate::nothing, "",
         "repld does not wait for a slow shutdown beyond the end of the lease."},
        {"standby_reconnect_timeout", fate::nothing, "", patient},
        {"wal_receive_check_timeout", fate::nothing, "",
         "Candidates are compared by their last WAL record on disk."},
        {"node_rejoin_timeout", fate::nothing, "", patient},
        {"archive_ready_warning", fate::nothing, "", archiving},
        {"archive_ready_critical", fate::nothing, "", archiving},
        {"replication_lag_warning", fate::nothing, "", lag},
        {"replication_lag_critical", fate::nothing, "", lag},
        {"bdr_local_monitoring_only", fate::nothing, "", bdr},
        {"bdr_recovery_timeout", fate::nothing, "", bdr},
    };
}

std::vector<option_row> of_the_daemon() {
    return {
        {"promote_check_timeout", fate::nothing, "",
         "A promotion that hangs past its deadline is fenced, and the next candidate is tried."},
        {"promote_check_interval", fate::nothing, "", "repld monitors the promotion continuously."},
        {"connection_check_type", fate::nothing, "", probe},
        {"connection_check_query", fate::nothing, "", probe},
        {"reconnect_loop_sync", fate::nothing, "",
         "Nodes need not act at the same time, because a majority decides."},
        {"promote_command", fate::nothing, "",
         "repld promotes the server itself once a majority agrees."},
        {"follow_command", fate::nothing, "", "Standbys follow the new primary automatically."},
        {"promote_delay", fate::nothing, "", tests_only},
        {"failover_delay", fate::nothing, "", tests_only},
        {"primary_notification_timeout", fate::nothing, "",
         "Standbys learn of the new primary from the cluster state."},
        {"repmgrd_standby_startup_timeout", fate::nothing, "",
         "repld waits as long as recovery makes progress."},
        {"monitor_interval_secs", fate::nothing, "",
         "A postmaster crash is detected within milliseconds; heartbeat_interval covers other "
         "failures."},
        {"degraded_monitoring_timeout", fate::nothing, "", "repld never stops monitoring."},
        {"async_query_timeout", fate::nothing, "", "Every query has its own timeout."},
        {"repmgrd_pid_file", fate::nothing, "",
         "systemd tracks the process; there is no PID file."},
        {"repmgrd_exit_on_inactive_node", fate::nothing, "",
         "There are no inactive records: a node remains a member until it is removed."},
        {"standby_disconnect_on_failover", fate::nothing, "",
         "Always on: a standby stops its WAL receiver before it votes."},
        {"sibling_nodes_disconnect_timeout", fate::nothing, "",
         "A node that still receives WAL from the old primary does not vote."},
        {"primary_visibility_consensus", fate::nothing, "",
         "Always on: no node is promoted without a majority of the voters."},
        {"always_promote", fate::nothing, "",
         "The most advanced candidate is promoted; max_lag limits the loss in asynchronous mode."},
        {"failover_validation_command", fate::nothing, "",
         "Use hooks.before_promotion, which takes the same placeholders as the other hooks."},
        {"election_rerun_interval", fate::nothing, "",
         "A failed election is retried with increasing delays."},
        {"child_nodes_check_interval", fate::nothing, "", fenced},
        {"child_nodes_connected_min_count", fate::nothing, "", fenced},
        {"child_nodes_disconnect_min_count", fate::nothing, "", fenced},
        {"child_nodes_disconnect_timeout", fate::nothing, "", fenced},
        {"child_nodes_disconnect_command", fate::nothing, "",
         "A primary that loses its majority fences itself; repld-guard enforces this."},
        {"child_nodes_connected_include_witness", fate::nothing, "",
         "A witness is a voter like any other."},
        {"repmgrd_service_start_command", fate::nothing, "", "Use \"systemctl start repld\"."},
        {"repmgrd_service_stop_command", fate::nothing, "",
         "Use \"systemctl stop repld\"; PostgreSQL keeps running."},
    };
}

}  // namespace

const char* to_string(fate f) noexcept {
    switch (f) {
        case fate::file: return "repld.yaml";
        case fate::setting: return "cluster setting";
        case fate::server: return "PostgreSQL";
        case fate::nothing: return "none";
    }
    return "none";
}

const std::vector<option_row>& repmgr_options() {
    static const std::vector<option_row> all = [] {
        auto rows = carried_over();
        for (const auto& more : {of_commands(), of_the_daemon()})
            rows.insert(rows.end(), more.begin(), more.end());
        return rows;
    }();
    return all;
}

const option_row* find_option(std::string_view key) {
    const auto& all = repmgr_options();
    const auto found =
        std::find_if(all.begin(), all.end(), [&](const option_row& row) { return row.key == key; });
    return found == all.end() ? nullptr : &*found;
}

}  // namespace repld::import
