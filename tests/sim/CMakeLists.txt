# The deterministic simulator. Linked to the build of the core in which each rule has a switch.
add_library(repld_sim_text STATIC text.cpp text_forms.cpp text_read.cpp text_rules.cpp text_sentence.cpp)
target_link_libraries(repld_sim_text PUBLIC repld_core_switches repld_options)

# Pure files of an adapter: its library needs a core without switches.
add_library(repld_sim_engine STATIC
  ${PROJECT_SOURCE_DIR}/lib/postgres/archive/archive_order.cpp
  ${PROJECT_SOURCE_DIR}/lib/postgres/format/wal_file.cpp
  ${PROJECT_SOURCE_DIR}/lib/postgres/server/control/start_plan.cpp
  archive.cpp
  check_cascade.cpp
  check_healed.cpp
  check_leases.cpp
  check_register.cpp
  check_servers.cpp
  check_sync.cpp
  check_waits.cpp
  check_writes.cpp
  commits.cpp
  daemon.cpp
  damaged_wal.cpp
  decisions.cpp
  disasters.cpp
  disk.cpp
  drills.cpp
  faults.cpp
  features.cpp
  foreign_wal.cpp
  gaps.cpp
  guard.cpp
  machines.cpp
  members.cpp
  messages.cpp
  network.cpp
  observe.cpp
  people.cpp
  queue.cpp
  quirks.cpp
  run.cpp
  script.cpp
  script_faults.cpp
  server.cpp
  setup.cpp
  slowness.cpp
  story.cpp
  streaming.cpp
  tasks.cpp
  tasks_rejoin.cpp
  tasks_run.cpp
  tasks_salvage.cpp
  tasks_sync.cpp
  unlogged.cpp
  wal.cpp
  world.cpp
)
target_link_libraries(repld_sim_engine PUBLIC repld_sim_text repld_core_switches repld_options)
# As "sim/script.hpp" for the unit tests of the core.
target_include_directories(repld_sim_engine INTERFACE ${CMAKE_CURRENT_SOURCE_DIR}/..)
target_precompile_headers(repld_sim_engine PRIVATE world.hpp)
if(REPLD_SANITIZE)
  # Unoptimized, the simulations of unit.core take three minutes.
  target_compile_options(repld_sim_engine PRIVATE -Og)
  target_compile_options(repld_core_switches PRIVATE -Og)
endif()

# --- the program around the engine
add_library(repld_sim_search STATIC
  generate.cpp
  generate_aimed.cpp
  generate_aimed_leases.cpp
  generate_aimed_sets.cpp
  generate_aimed_votes.cpp
  generate_damage.cpp
  generate_disasters.cpp
  generate_faults.cpp
  generate_members.cpp
  generate_mixes.cpp
  generate_mixes_aimed.cpp
  generate_origins.cpp
  generate_slow.cpp
  generate_waits.cpp
  fingerprints.cpp
  runner.cpp
  shrink.cpp
  mutants.cpp
  mutants_leases.cpp
  mutants_servers.cpp
  mutants_waits.cpp
  stories.cpp
)
target_link_libraries(repld_sim_search PUBLIC repld_sim_engine repld_sim_text Threads::Threads)

add_executable(repld_sim main.cpp)
target_link_libraries(repld_sim PRIVATE repld_sim_search CLI11::CLI11)

add_executable(repld_sim_whatif whatif.cpp)
target_link_libraries(repld_sim_whatif PRIVATE repld_sim_engine)
add_test(NAME sim.whatif COMMAND repld_sim_whatif 1000)
set_tests_properties(sim.whatif PROPERTIES LABELS sim TIMEOUT 600)

add_executable(unit_sim text_test.cpp)
target_link_libraries(unit_sim PRIVATE repld_sim_search repld_catch)
add_test(NAME sim.text COMMAND unit_sim)
set_tests_properties(sim.text PROPERTIES LABELS sim TIMEOUT 120)

# Each of these uses every core by itself. `schedules` and `mutants` have fixed seeds and counts: a
# tree passes or fails them everywhere alike. `selection` looks where nobody has looked yet; it
# prints its first seed. In a build without optimisation the budgets of the mutants need longer.
add_test(NAME sim.stories COMMAND repld_sim --stories ${CMAKE_CURRENT_SOURCE_DIR}/stories)
add_test(NAME sim.determinism COMMAND repld_sim --from 1 --seconds 4 --check-determinism --quiet)
add_test(NAME sim.schedules COMMAND repld_sim --from 1 --schedules 5000 --quiet)
add_test(NAME sim.disasters COMMAND repld_sim --from 1 --schedules 2000 --mix disasters --quiet)
foreach(mix sites site_outage drained_outage servers_down down_outage damaged_wal stopped_holder slow_failover slow_changes too_slow)
  add_test(NAME sim.${mix} COMMAND repld_sim --from 1 --schedules 1000 --mix ${mix} --quiet)
endforeach()
foreach(mix backlog steady_lag slow_standby unable_standby failed_primary replacement switchover_copies lonely_pause adoption
    disk_stall hung_standby unlogged unlogged_reboot unlogged_replaced)
  add_test(NAME sim.${mix} COMMAND repld_sim --from 1 --schedules 200 --mix ${mix} --jobs 1 --quiet)
  set_tests_properties(sim.${mix} PROPERTIES LABELS sim TIMEOUT 300)
endforeach()
foreach(name fast_clock_waits force_quorum_repeated leader_during_catch_up promotion_repeated hold_in_a_stall
    known_leader_during_catch_up pause_of_a_missed_term strayed_started_by_hand strict_off_in_a_restart two_winners_one_number)
  add_test(NAME sim.${name} COMMAND repld_sim --schedule ${CMAKE_CURRENT_SOURCE_DIR}/schedules/${name}.txt)
  set_tests_properties(sim.${name} PROPERTIES LABELS sim TIMEOUT 60)
endforeach()
add_test(NAME sim.fingerprints
  COMMAND repld_sim --fingerprints ${CMAKE_CURRENT_SOURCE_DIR}/fingerprints)
add_test(NAME sim.selection COMMAND repld_sim --seconds 10 --quiet)
add_test(NAME sim.mutants COMMAND repld_sim --from 1 --mutants --quiet)
foreach(test fingerprints stories determinism schedules disasters sites site_outage drained_outage
    servers_down down_outage damaged_wal stopped_holder slow_failover slow_changes too_slow selection mutants)
  set_tests_properties(sim.${test} PROPERTIES LABELS sim TIMEOUT 600 RUN_SERIAL TRUE)
endforeach()
add_test(NAME sim.more_schedules COMMAND repld_sim --from 5001 --schedules 10000 --quiet)
add_test(NAME sim.more_disasters COMMAND repld_sim --from 2001 --schedules 3000 --mix disasters --quiet)
set_tests_properties(sim.more_schedules sim.more_disasters PROPERTIES LABELS "sim;tier3" TIMEOUT 600 RUN_SERIAL TRUE)
