# The lab tests of ./test.sh: the main scenarios, and a regression test for every way in which commits were lost or two servers
# accepted writes. Each group is one CTest entry, and its tests share a cluster where they can. ./test.sh --extended runs all others.

# Main scenarios.
cluster:
  - test_cluster.py::test_create_and_join
  - test_cluster.py::test_show_json
  - test_cluster.py::test_answers_have_every_field_of_the_released_commit
  - test_cluster.py::test_standby_daemon_stops_and_starts
  - test_http.py::test_codes
  - test_operations.py::test_switchover
  - test_verbs.py::test_clone_by_hand
  - test_ok_to_stop.py::test_no_second_host_while_the_witness_reboots
failover:
  - test_failover.py::test_crash_failover
  - test_failover.py::test_a_primary_that_is_lost_with_unsent_wal_is_rewound
  - test_failover.py::test_primary_host_loses_power
  - test_jobs.py::test_jobs_that_hang_delay_no_failover
  # Two writers: a primary that is cut off, or has lost its majority.
  - test_partition.py::test_primary_is_cut_off_and_comes_back[sync-drop]
  - test_partition.py::test_primary_is_cut_off_and_comes_back[async-drop]
  - test_partition.py::test_one_way_cut
  - test_partition.py::test_lost_quorum
  # Two writers: a rotation of the key cut off the notice that stops a lost primary.
  - test_removed_access.py::test_a_paused_primary_that_was_removed_stops
  - test_removed_access.py::test_a_lost_primary_stops_after_two_rotations[member]
logical_slots:
  - test_logical_slots.py::test_three_consumers_get_everything_through_a_switchover_and_a_crash
  - test_standby_limits.py::test_every_parameter_that_sizes_the_server_is_classified
lost:
  - test_lost.py::test_the_report_is_the_net_effect
  # Lost rows were rewound before they had been saved.
  - test_lost.py::test_a_rewind_waits_until_the_primary_has_told_the_fork
  # The only copy of lost rows expired unread; a cancelled wait was recorded as no loss.
  - test_damage.py::test_lost_commits_stay_until_they_are_acknowledged
  - test_damage.py::test_a_commit_that_returned_early_is_lost[cancel]
major_upgrade:
  - test_major_upgrade.py::test_upgrade
  # Two writers: the pause is ended by force during an upgrade.
  - test_major_upgrade_clusters.py::test_resume_by_force_in_the_middle
# Lost commits: the old server takes writes while pg_upgrade runs.
major_upgrade_safety:
  - test_major_upgrade_safety.py::test_a_write_during_pg_upgrade_undoes_the_upgrade

# Two writers: the primary's daemon or guard is gone or hangs.
guard:
  - test_guard.py::test_daemon_does_not_come_back
  - test_guard.py::test_daemon_is_stopped_and_goes_on
  - test_guard.py::test_daemon_is_stopped_and_its_guard_killed
  - test_guard.py::test_daemon_and_guard_are_killed
  # Lost commits: repld is stopped on a busy asynchronous primary.
  - test_guard.py::test_an_orderly_stop_loses_no_commit
# Two writers: a server is promoted, started or restored outside repld.
rogue:
  - test_rogue.py::test_promoted_by_hand[pg_promote]
  - test_rogue.py::test_old_primary_started_before_its_daemon
  - test_rogue.py::test_old_primary_boots_with_start_check[down]
  - test_rogue.py::test_backup_restored_beside_the_cluster[by_hand]
  - test_rogue.py::test_what_left_the_history_is_no_candidate
# Two writers, or an old state as the primary: lost state directories, snapshots, copied machines.
mark:
  - test_mark.py::test_standby_made_primary_without_a_promotion[running]
  - test_mark.py::test_state_directory_of_a_former_primary_is_lost[by_hand]
  - test_mark.py::test_an_older_snapshot_does_not_become_the_primary
  - test_last_copy.py::test_the_failover_after_a_refused_copy_has_every_row[0-promote]
  - test_last_copy.py::test_the_failover_after_a_refused_copy_has_every_row[0-restart]
  - test_mark.py::test_a_stale_standby_is_not_adopted_unasked[trusted]
# Two writers: a member votes although its server still runs from a directory that was replaced.
data_directory:
  - test_data_directory.py::test_a_server_that_runs_from_a_renamed_directory_is_not_taken_for_stopped[other files]
addresses:
  - test_addresses.py::test_a_copy_of_the_primary_is_refused_and_reported
adoption:
  - test_adoption.py::test_the_replaced_primary_is_not_adopted
# Two writers or lost commits after an operator's decision: a forced quorum, a forced promotion, a pause.
exits:
  - test_exits.py::test_both_sides_are_forced
  - test_exits.py::test_a_standby_that_lacks_commits
  - test_exits.py::test_a_promotion_does_not_discard_the_commits_of_a_server_that_is_down
pause:
  - test_pause.py::test_a_pause_does_not_end_on_another_database
  - test_pause.py::test_no_pause_ends_while_another_database_has_a_members_address[True-True]
  # Lost commits: a standby whose replay is paused is promoted without what it has received.
  - test_replay.py::test_paused_standbys_are_promoted_with_all_that_they_have_received

# Lost commits in synchronous mode: failovers, a list of standbys that is empty or too new, a recovery target, a stale host.
synchronous:
  - test_synchronous.py::test_crash_loses_nothing
  - test_synchronous.py::test_cut_off_primary_loses_nothing
  - test_synchronous.py::test_a_clone_never_empties_the_list
  - test_synchronous.py::test_an_edited_list_is_restored_and_reported
  - test_synchronous.py::test_a_standby_with_a_recovery_target_is_promoted_with_all_commits
synchronous_standbys:
  - test_synchronous_standbys.py::test_an_emptied_list_lets_no_standby_without_the_commit_take_over
  - test_synchronous_standbys.py::test_a_newly_listed_standby_is_not_trusted_with_earlier_commits
# Lost commits in the default pair: after a backlog, after the primary continued alone, and while a server is adopted.
commit_waits:
  - test_commit_waits.py::test_a_standby_with_a_backlog_is_admitted_once_it_has_caught_up
  - test_commit_waits.py::test_a_primary_that_continued_alone_is_not_replaced
  - test_commit_waits.py::test_the_servers_own_list_stays_until_a_member_confirms_commits
file_edits:
  - test_file_edits.py::test_synchronous_mode_loses_nothing
power:
  - test_power.py::test_stale_host_comes_first[machine]
# Lost commits: a standby confirms WAL that it does not have. A loss through an unfinished segment is reported.
confirmations:
  - test_confirmations.py::test_a_former_primary_with_a_leftover_conninfo_confirms_nothing_at_its_boot
  - test_confirmations.py::test_a_restore_command_that_returns_unfinished_segments_is_reported[on-False]
# Lost commits: a disk has damaged confirmed WAL, or the only standby with the last commits cannot start.
damaged_wal:
  - test_damaged_wal.py::test_a_winner_with_damaged_wal_gives_way_to_an_intact_copy[pair-paused]
  - test_damaged_wal.py::test_a_standby_whose_wal_has_shrunk_waits_for_a_holder_or_an_operator
  - test_damaged_wal.py::test_a_member_with_lost_commits_is_not_rewound_until_an_operator_decides
  - test_servers_down.py::test_the_daemon_supplies_the_wal_of_a_server_that_cannot_start[sync-restarted]
  - test_servers_down.py::test_the_daemon_supplies_the_wal_of_a_timeline_that_the_candidate_has_not_seen[sync]
torn_record:
  - test_torn_record.py::test_a_standby_confirms_nothing_across_the_gap[False]
  - test_torn_record.py::test_a_gap_that_was_passed_without_the_daemon_prevents_the_election
  - test_torn_record.py::test_a_standby_that_cannot_be_checked_for_a_gap_is_not_elected
# Lost commits in asynchronous mode: the WAL is still on the disk of the former primary.
salvage:
  - test_salvage.py::test_no_crash_loses_a_write
  - test_salvage.py::test_a_burst_that_was_never_sent_is_salvaged
  - test_salvage.py::test_a_resume_after_a_crash_keeps_the_writes_of_the_pause
  - test_salvage.py::test_an_election_that_begins_late_still_salvages
  - test_salvage.py::test_standbys_that_were_shut_down_first_wait_for_the_primary
latency:
  - test_latency.py::test_unsent_wal_arrives_over_a_lossy_link
progress:
  # This group runs in memory: one fsync of 1.5 s on a busy disk ends the wait, by design (R35).
  - test_salvage.py::test_a_standby_on_an_earlier_timeline_waits_for_a_slow_recovery
  - test_progress.py::test_crash_recovery_is_not_abandoned_for_standbys_beyond_max_lag

# No failover, or lost commits, because restore_command fails, hangs or returns a bad file.
archive_gate:
  - test_archive_gate.py::test_no_failover_depends_on_the_archive[exit_255-switchover-sync]
  - test_archive_gate.py::test_no_failover_depends_on_the_archive[damaged-crash-sync]
  - test_archive_gate.py::test_no_failover_depends_on_the_archive[unfinished-cold_start-sync]
  - test_archive_gate.py::test_no_failover_depends_on_the_archive[error_page-crash-async]
  - test_archive_gate.py::test_no_failover_depends_on_the_archive[hang-lost_host-async]
  - test_archive_gate.py::test_an_asynchronous_failover_uses_wal_that_only_the_archive_has[healthy]
  - test_archive_promotion.py::test_a_forced_quorum_replays_a_slow_archive_for_longer_than_primary_wait
restore_command:
  - test_restore_command.py::test_a_change_takes_effect_wherever_it_is_made
  - test_restore_command.py::test_a_base_backup_restores_elsewhere[postgresql.conf-absent]
# Lost commits: another server's WAL replaces the cluster's.
twin_timelines:
  - test_twin_timelines.py::test_a_test_restore_that_archives
  - test_twin_timelines.py::test_a_promotion_by_hand_during_an_election
foreign_archive:
  - test_foreign_archive.py::test_the_archive_is_unreachable_during_a_failover
  - test_foreign_archive.py::test_a_copy_of_the_primary_archives
  - test_foreign_archive.py::test_a_former_primary_boots_with_its_own_wal
  - test_foreign_archive.py::test_foreign_wal_that_continues_the_standbys_own_is_not_read_once_it_is_known
  - test_foreign_archive.py::test_standbys_read_the_archive_again_once_it_is_clean
origin:
  - test_origin.py::test_an_exchanged_data_directory_is_found[False]
  - test_origin.py::test_a_drill_on_the_timeline_number_of_production_is_refused
# Lost commits in a restore: the archive has a gap or a truncated file, or the restore takes the wrong branch.
archive:
  - test_archive.py::test_a_restore_finds_every_archived_row
  - test_archive.py::test_a_former_primary_archives_what_it_had_not
  - test_archive.py::test_half_a_file_does_not_count_as_archived
archive_gaps:
  - test_archive_gaps.py::test_the_new_primary_fills_the_gap_and_nothing_is_archived_twice
  - test_archive_gaps.py::test_segments_that_were_dropped_in_an_outage_are_archived_afterwards
  - test_archive_repair.py::test_wal_that_went_to_a_placeholder_is_archived_afterwards[correct]
discarded_wal:
  - test_discarded_wal.py::test_no_discarded_wal_is_archived_after_a_boot_by_a_tool_that_looks_ahead[on]
  - test_discarded_wal.py::test_a_restore_ends_on_the_new_timeline_of_a_quiet_cluster
restore:
  - test_restore.py::test_restored_history_wins
new_cluster:
  - test_new_cluster.py::test_latest_does_not_follow_a_test_restore
restore_timelines:
  - test_restore_timelines.py::test_a_time_in_the_replaced_history
# Rows that synchronous commits do not cover by themselves.
other_rows:
  - test_subscriptions.py::test_a_partition_loses_no_row
  - test_unlogged.py::test_a_reboot[sync]
