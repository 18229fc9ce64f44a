configure_file(version.hpp.in ${CMAKE_CURRENT_BINARY_DIR}/version.hpp @ONLY)
file(READ status/page.html REPLD_STATUS_PAGE)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS status/page.html)
configure_file(status/page_text.hpp.in ${CMAKE_CURRENT_BINARY_DIR}/status/page_text.hpp @ONLY)

# A library plus main, so that tests link the same code.
add_library(repld_daemon STATIC
  asked_switchovers.cpp
  asking.cpp
  boot_timer.cpp
  certificates.cpp
  change_signal.cpp
  common_beat.cpp
  connection_strings.cpp
  core_host.cpp
  daemon.cpp
  ending.cpp
  fence_command.cpp
  guard_host.cpp
  halt_point.cpp
  host_files.cpp
  join_tokens.cpp
  local_node.cpp
  local_server.cpp
  node_parts.cpp
  notify.cpp
  peers.cpp
  proofs.cpp
  secret_changes.cpp
  secrets.cpp
  start_files.cpp
  state_lock.cpp
  witness_files.cpp
  witness_folder.cpp
  checks/connection_matrix.cpp
  checks/doctor_certificates.cpp
  checks/doctor_checks.cpp
  checks/doctor_facts.cpp
  checks/doctor_managers.cpp
  checks/doctor_server.cpp
  checks/host_facts.cpp
  checks/join_checks.cpp
  checks/join_history.cpp
  checks/moved_member.cpp
  checks/node_checks.cpp
  checks/own_address.cpp
  checks/own_facts.cpp
  checks/own_reach.cpp
  checks/reach.cpp
  checks/server_checks.cpp
  checks/server_disks.cpp
  checks/server_facts.cpp
  checks/setting_checks.cpp
  checks/switchover_checks.cpp
  commands/abort.cpp
  commands/admit.cpp
  commands/answers.cpp
  commands/cleanup.cpp
  commands/clone.cpp
  commands/connections.cpp
  commands/create.cpp
  commands/dispatch.cpp
  commands/doctor.cpp
  commands/events.cpp
  commands/explain.cpp
  commands/force_quorum.cpp
  commands/join.cpp
  commands/join_server.cpp
  commands/leave.cpp
  commands/members.cpp
  commands/names.cpp
  commands/new_cluster.cpp
  commands/node.cpp
  commands/pause.cpp
  commands/old_data.cpp
  commands/paused_server.cpp
  commands/planned.cpp
  commands/register.cpp
  commands/rejoin.cpp
  commands/rejoin_wait.cpp
  commands/remedies.cpp
  commands/replay.cpp
  commands/request_rights.cpp
  commands/restore.cpp
  commands/restore_back.cpp
  commands/restore_in_place.cpp
  commands/restore_words.cpp
  commands/restored_standbys.cpp
  commands/secrets.cpp
  commands/service.cpp
  commands/service_plan.cpp
  commands/settings.cpp
  commands/shown.cpp
  commands/start_check.cpp
  commands/switchover.cpp
  commands/switchover_target.cpp
  commands/table.cpp
  commands/token.cpp
  commands/unsent_wal.cpp
  commands/unwritten_events.cpp
  commands/upgrade.cpp
  commands/upgrade_seed.cpp
  commands/upgrade_trial.cpp
  commands/upstream.cpp
  hooks/hook_command.cpp
  hooks/hook_host.cpp
  hooks/hook_lane.cpp
  hooks/promotion_hook.cpp
  loops/due_trials.cpp
  loops/client_network.cpp
  loops/entry.cpp
  loops/limit_overrides.cpp
  loops/files.cpp
  loops/foreign_slots.cpp
  loops/listen.cpp
  loops/logical_slots.cpp
  loops/login.cpp
  loops/metadata.cpp
  loops/other_slots.cpp
  loops/planned.cpp
  loops/slots.cpp
  loops/slots_left.cpp
  loops/trials.cpp
  loops/upstream.cpp
  loops/work_pause_watch.cpp
  server/archive_attempts.cpp
  server/archive_keeper.cpp
  server/foreign_timeline.cpp
  server/archive_leftovers.cpp
  server/archive_marks.cpp
  server/archive_round.cpp
  server/archived_copy.cpp
  server/copy_inquiry.cpp
  server/database_sizes.cpp
  server/left_wal.cpp
  server/login_trial.cpp
  server/login_trouble.cpp
  server/look_pace.cpp
  server/missing_wal.cpp
  server/own_server.cpp
  server/rewind_marks.cpp
  server/server_copies.cpp
  server/server_host.cpp
  server/server_notes.cpp
  server/server_host_rejoin.cpp
  server/server_host_role.cpp
  server/server_host_rule.cpp
  server/server_host_salvage.cpp
  server/server_renewal.cpp
  server/server_sessions.cpp
  server/task_lane.cpp
  server/timeline_checkpoint.cpp
  server/unknown_notice.cpp
  status/cluster_show.cpp
  status/guarantees.cpp
  status/health.cpp
  status/http.cpp
  status/http_answers.cpp
  status/http_host.cpp
  status/journal.cpp
  status/metrics.cpp
  status/node_status.cpp
  status/operations.cpp
  status/page.cpp
  status/status_board.cpp
  status/status_exchange.cpp
  status/status_message.cpp
  status/status_rounds.cpp
  status/task_health.cpp
  status/told_event.cpp
  upgrade/major_upgrade.cpp
  upgrade/new_home.cpp
  upgrade/standby_upgrade.cpp
  upgrade/trial_host.cpp
  upgrade/upgrade_checks.cpp
  upgrade/upgrade_ends.cpp
  upgrade/upgrade_facts.cpp
  upgrade/upgrade_journal.cpp
  upgrade/upgrade_link.cpp
  upgrade/upgrade_standbys.cpp
  commands/poolers.cpp
  poolers/hold_clients.cpp
  poolers/pooler.cpp
  poolers/pooler_checks.cpp
  poolers/pooler_keeper.cpp
  poolers/pooler_record.cpp
  status/patroni_answers.cpp
  status/server_inquiry.cpp
  restore/backup_list.cpp
  restore/backup_tool.cpp
  restore/data_exchange.cpp
  restore/first_data.cpp
  restore/note_file.cpp
  restore/restore_host.cpp
  restore/restore_host_files.cpp
  restore/restore_host_plan.cpp
  restore/restore_note.cpp
  restore/restore_target.cpp
  restore/restore_timeline.cpp
  restore/side_place.cpp
  restore/side_server.cpp
  restore/subscriptions.cpp
  restore/tablespaces.cpp
)
target_include_directories(repld_daemon PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(repld_daemon PUBLIC repld_core repld_protocol repld_platform repld_logging
  repld_config repld_storage repld_process repld_net repld_postgres repld_schema repld_guard
  repld_import
  repld_options)
# Most of the time goes to headers that all share.
set_target_properties(repld_daemon PROPERTIES UNITY_BUILD_BATCH_SIZE 25)
target_precompile_headers(repld_daemon PRIVATE [["async/asio.hpp"]] <nlohmann/json.hpp>)

# Built and installed where it always was.
add_subdirectory(guard ${PROJECT_BINARY_DIR}/guard)

add_executable(repld main.cpp)
target_link_libraries(repld PRIVATE repld_daemon CLI11::CLI11)
# It starts that one, and is of little use without it.
add_dependencies(repld repld-guard)
install(TARGETS repld RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
