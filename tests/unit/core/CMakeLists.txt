# Linked to the build of the core in which every rule has a switch: half of these tests show the
# failure that a rule prevents.
add_executable(unit_core
  abstention_test.cpp
  admission_test.cpp
  origin_test.cpp
  verified_rule_test.cpp
  kept_wal_test.cpp
  vote_loans_test.cpp
  types_test.cpp
  settings_test.cpp
  cluster_state_test.cpp
  confirmed_test.cpp
  quick_election_test.cpp
  quorum_test.cpp
  placement_test.cpp
  sync_set_test.cpp
  sync_change_test.cpp
  sync_verdict_test.cpp
  lone_node.cpp
  create_test.cpp
  failover_test.cpp
  few_rounds_test.cpp
  fitness_test.cpp
  force_test.cpp
  forecast_test.cpp
  era_test.cpp
  release_test.cpp
  remedy_test.cpp
  pace_test.cpp
  partition_test.cpp
  restart_test.cpp
  policy_test.cpp
  progress_test.cpp
  members_test.cpp
  requests_test.cpp
  rules_ballot_test.cpp
  rules_lease_test.cpp
  rules_server_test.cpp
  rules_election_test.cpp
  rules_members_test.cpp
  late_writes_test.cpp
  review_test.cpp
  guard_test.cpp
  lease_change_test.cpp
  objection_test.cpp
  operations_test.cpp
  switchover_test.cpp
  handover_test.cpp
  dissolve_test.cpp early_freeze_test.cpp
  two_candidates_test.cpp
  start_check_test.cpp
  hands_test.cpp
  rejoin_test.cpp
  ended_rejoin_test.cpp
  next_step_test.cpp
  salvage_test.cpp
  strayed_test.cpp
  foreign_wal_test.cpp
  restored_test.cpp
  database_test.cpp
  upgrade_test.cpp
  paused_start_test.cpp
  server_copy_test.cpp
  server_requests_test.cpp
  work_pause_test.cpp
  upstream_test.cpp
  cascade_test.cpp
  hex_test.cpp
  ../../../lib/operation/machine.cpp  # here its rule can be switched off
)
target_link_libraries(unit_core PRIVATE repld_sim_engine repld_core_switches repld_catch repld_options)
target_precompile_headers(unit_core PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../catch.hpp)
add_test(NAME unit.core COMMAND unit_core)
# It computes without a pause, and would get a fraction of a core among six labs.
set_tests_properties(unit.core PROPERTIES LABELS unit TIMEOUT ${unit_timeout} PROCESSORS 2)
