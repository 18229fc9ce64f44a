"""Parameters that stop a standby's replay if they are lower than on the primary (lib/postgres/format/standby_limits.hpp)."""
import os
import subprocess

from conftest import SETTINGS
from lab import versions
from lab.lab import find_bin_dir, wait_for

# What replay can run out of is fixed when the server starts, so the candidates are the parameters of context "postmaster". To
# classify a new one, follow its variable in PostgreSQL's source: does a redo function or StartupXLOG() fail if it is too low?
CHECKED_BY_POSTGRESQL = "max_connections max_locks_per_transaction max_prepared_transactions max_wal_senders max_worker_processes"
CLASSES = {
    "CheckRequiredParameterValues() compares it": CHECKED_BY_POSTGRESQL,
    "replorigin_advance() needs a free entry": "max_active_replication_origins max_replication_slots",
    "no limit; the checks before a join or a promotion compare it": """
        archive_mode hot_standby shared_preload_libraries track_commit_timestamp wal_level wal_log_hints""",
    "it adds to MaxBackends, but PostgreSQL does not require it of a standby": "autovacuum_max_workers autovacuum_worker_slots",
    "it limits something that replay does not use": """
        autovacuum_freeze_max_age autovacuum_multixact_freeze_max_age max_logical_replication_workers max_notify_queue_pages
        max_pred_locks_per_transaction max_repack_replication_slots min_dynamic_shared_memory old_snapshot_threshold
        reserved_connections superuser_reserved_connections track_activity_query_size""",
    "a cache or a queue, which only makes replay slower": """
        commit_timestamp_buffers io_max_combine_limit io_max_concurrency max_files_per_process multixact_member_buffers
        multixact_offset_buffers notify_buffers serializable_buffers shared_buffers subtransaction_buffers transaction_buffers
        wal_buffers wal_decode_buffer_size""",
    "it controls recovery, and does not depend on the primary": """
        ignore_invalid_pages recovery_target recovery_target_action recovery_target_inclusive recovery_target_lsn
        recovery_target_name recovery_target_time recovery_target_timeline recovery_target_xid restore_command""",
    "it describes the host": """
        bonjour bonjour_name cluster_name config_file data_directory data_sync_retry debug_io_direct dynamic_shared_memory_type
        event_source external_pid_file hba_file hosts_file huge_page_size huge_pages ident_file io_method jit_provider
        listen_addresses logging_collector port shared_memory_type trace_connection_negotiation unix_socket_directories
        unix_socket_group unix_socket_permissions""",
}
CLASSIFIED = {name for names in CLASSES.values() for name in names.split()}
ORIGIN_LIMIT = "max_active_replication_origins" if versions.under_test() >= 18 else "max_replication_slots"


def test_every_parameter_that_sizes_the_server_is_classified():
    for version, directory in {**versions.fetched(), versions.under_test(): find_bin_dir()}.items():
        listed = subprocess.run([os.path.join(directory, "postgres"), "--describe-config"], check=True, timeout=60,
                                capture_output=True, text=True).stdout
        names = {row[0] for row in (line.split("\t") for line in listed.splitlines()) if row[1:2] == ["postmaster"]}
        assert "max_connections" in names
        assert not names - CLASSIFIED, f"PostgreSQL {version}"


def test_a_standby_outlives_more_origins_than_its_own_limit(new_lab):
    lab = new_lab().build(data=2, settings_=SETTINGS)
    primary, standby = lab["n1"], lab["n2"]
    assert not {row[0] for row in primary.sql("select name from pg_settings where context = 'postmaster'")} - CLASSIFIED
    limits = primary.replctl("node", "status", form="json").json["server"]["limits"]
    assert {*CHECKED_BY_POSTGRESQL.split(), ORIGIN_LIMIT} <= set(limits)

    primary.sql(f"alter system set {ORIGIN_LIMIT} = 30")
    primary.replctl("cluster", "pause")
    primary.replctl("node", "service", "--action", "restart", limit=120)
    primary.replctl("cluster", "resume")
    assert lab.wait_healthy(60) is primary
    findings = primary.replctl("doctor", form="json", check=False).json["findings"]
    assert [each["node"] for each in findings if each["check"] == "limits" and each["verdict"] != "ok"] == [standby.name]

    for number in range(11):
        primary.sql("set synchronous_commit = local; select pg_replication_origin_create(%s), pg_replication_origin_advance(%s, '0/1')",
                    (f"feed{number}", f"feed{number}"))
    origins = "select count(*) from pg_replication_origin_status"
    wait_for(lambda: standby.value(origins) == 11, 60, "the standby has replayed every origin")

    lab.wait_healthy(60)
    standby.replctl("standby", "switchover", limit=120)
    assert lab.wait_healthy(60) is standby
    standby.replctl("cluster", "pause")
    standby.replctl("node", "service", "--action", "restart", limit=120)
    assert standby.value(origins) == 11, "as the primary it keeps the raised limit"
