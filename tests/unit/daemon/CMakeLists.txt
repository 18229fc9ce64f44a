repld_unit(daemon
  advice_test.cpp severity_test.cpp
  archive_attempts_test.cpp archive_ledger_test.cpp archive_marks_test.cpp archive_round_test.cpp archived_copy_test.cpp
  asked_switchovers_test.cpp
  beat_phase_test.cpp
  boot_timer_test.cpp
  certificates_test.cpp
  commit_waits_test.cpp
  common_beat_test.cpp
  connection_matrix_test.cpp
  copy_inquiry_test.cpp
  damage_test.cpp
  database_sizes_test.cpp
  doctor_certificates_test.cpp
  doctor_checks_test.cpp
  due_trials_test.cpp
  dispatch_test.cpp
  fence_command_test.cpp
  first_data_test.cpp
  health_test.cpp
  hooks_test.cpp
  host_facts_test.cpp
  host_settings_test.cpp stop_verdict_test.cpp
  http_answers_test.cpp
  join_history_test.cpp
  join_port_test.cpp
  jobs_test.cpp
  journal_test.cpp
  leader_absence_test.cpp
  join_tokens_test.cpp public_text_test.cpp removed_access_test.cpp
  login_trouble_test.cpp
  look_pace_test.cpp
  lost_commands_test.cpp
  metrics_test.cpp
  verdicts_test.cpp
  new_home_test.cpp
  needed_pause_test.cpp
  sync_test.cpp
  node_checks_test.cpp
  operation_runner_test.cpp
  parameters_test.cpp
  other_slots_test.cpp
  patroni_answers_test.cpp
  planned_moment_test.cpp
  pooler_coordinator_test.cpp
  pooler_record_test.cpp
  refused_login_test.cpp
  request_rights_test.cpp
  restart_plan_test.cpp
  restore_in_place_test.cpp
  restore_steps_test.cpp
  restore_test.cpp
  restore_timeline_test.cpp
  scheduler_test.cpp
  secrets_test.cpp
  server_disks_test.cpp
  server_owner_test.cpp
  task_lane_test.cpp
  service_plan_test.cpp
  setting_checks_test.cpp
  slot_failover_test.cpp
  status_board_test.cpp
  status_rounds_test.cpp
  subscriptions_test.cpp
  switchover_checks_test.cpp
  unknown_notice_test.cpp
  unwritten_events_test.cpp
  upgrade_checks_test.cpp
  upgrade_steps_test.cpp
  witness_folder_test.cpp
  ../net/authority.cpp ../../compat/files_test.cpp ../../compat/messages_test.cpp
  ../../compat/archive_files_test.cpp ../../compat/data_files_test.cpp ../../compat/host_files_test.cpp
  replay_pursuit_test.cpp)
# For tests/compat: replctl and the guard read stored files, too.
target_link_libraries(unit_daemon PRIVATE repld_cli)
target_sources(unit_daemon PRIVATE ${PROJECT_SOURCE_DIR}/daemon/helpers/guard/deadline_file.cpp)
set_source_files_properties(${PROJECT_SOURCE_DIR}/daemon/helpers/guard/deadline_file.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
