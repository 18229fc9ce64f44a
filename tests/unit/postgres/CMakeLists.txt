repld_unit(postgres
  archive_order_test.cpp
  archive_status_test.cpp
  clone_place_test.cpp
  conninfo_test.cpp
  silence_test.cpp
  connection_failure_test.cpp
  connection_test.cpp
  conf_files_test.cpp
  controldata_test.cpp
  debian_cluster_test.cpp
  directory_watch_test.cpp
  foreign_folders_test.cpp
  gate_decision_test.cpp
  gate_setting_test.cpp
  hba_file_test.cpp
  member_mark_test.cpp
  package_state_test.cpp
  postmaster_test.cpp
  progress_test.cpp
  proof_of_life_test.cpp
  real_server.cpp
  rewind_undo_test.cpp
  row_set_test.cpp
  server_facts_test.cpp
  start_plan_test.cpp
  trial_place_test.cpp
  upgrade_files_test.cpp
  upgrade_home_test.cpp
  upgrade_seed_test.cpp
  upgrade_trial_test.cpp
  wal_file_test.cpp
  wal_scan_test.cpp
  walsender_room_test.cpp
)
# Without PostgreSQL only some cases run. If they pass it is a skip, otherwise a failure.
set_tests_properties(unit.postgres PROPERTIES SKIP_REGULAR_EXPRESSION "skipped: no PostgreSQL.*All tests passed")
target_link_libraries(unit_postgres PRIVATE repld_platform repld_process PostgreSQL::PostgreSQL)
target_precompile_headers(unit_postgres PRIVATE [["async/asio.hpp"]] <chrono>)

# Its own program, because it replaces rename() and fsync().
add_executable(unit_postgres_swap swap_test.cpp)
target_link_libraries(unit_postgres_swap PRIVATE repld_postgres repld_catch repld_options)
add_test(NAME unit.postgres_swap COMMAND ${own_memory} $<TARGET_FILE:unit_postgres_swap>)
set_tests_properties(unit.postgres_swap PROPERTIES LABELS unit TIMEOUT 300)

# Against real servers: its own program, which runs itself as user postgres where it was started by root.
add_executable(unit_postgres_server
  rule_pure_test.cpp
  server_alter_test.cpp
  server_branch_test.cpp
  server_clone_test.cpp
  server_conflicts_test.cpp
  server_fixture.cpp
  server_handover_test.cpp
  server_hang_test.cpp
  server_promotion_test.cpp
  server_service_test.cpp
  server_mark_test.cpp
  server_pure_test.cpp
  server_rewind_test.cpp
  server_rule_test.cpp
  server_salvage_test.cpp
  server_shut_out_test.cpp
  server_slots_test.cpp
  server_sync_waits_test.cpp
  server_test.cpp
  server_watch_test.cpp
  session_settings_test.cpp
  unborn_timeline_test.cpp
)
target_link_libraries(unit_postgres_server PRIVATE repld_postgres repld_platform repld_catch repld_options)
target_precompile_headers(unit_postgres_server PRIVATE [["async/asio.hpp"]])
# Cases that judge by durations, or give a server parts of a second, run alone: a busy machine would spoil them.
add_test(NAME unit.postgres_server COMMAND ${own_memory} $<TARGET_FILE:unit_postgres_server> ~[timing])
add_test(NAME unit.postgres_timing COMMAND ${own_memory} $<TARGET_FILE:unit_postgres_server> [timing])
set_tests_properties(unit.postgres_server unit.postgres_timing PROPERTIES LABELS unit TIMEOUT 900 SKIP_RETURN_CODE 77)
set_tests_properties(unit.postgres_timing PROPERTIES RUN_SERIAL TRUE)
set_tests_properties(unit.postgres_server PROPERTIES COST 200)
