# Real PostgreSQL and real faults, through pytest. Exit code 77: no test ran.
#
# A lab sleeps for most of its time. ctest -j 4 suits two cores (test.sh): four labs beside each other, or two of those that
# judge by durations. Where a gap in the writes is the verdict, the files lie on the disk, as users' do; all others in memory.
find_program(REPLD_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
set(on_disk failover salvage guard restart partition synchronous pair)
set(measuring ${on_disk} operations rogue own_way silence)
# These stay on the installed PostgreSQL when LAB_PG_BIN names another: they upgrade from it, or need Debian's packages for it.
set(on_installed major_upgrade major_upgrade_clusters major_upgrade_links major_upgrade_packages major_upgrade_redhat major_upgrade_safety
    import_repmgr import_patroni)
# The longest entries begin first.
set(long extended.verdicts extended.intended extended.archive_gaps extended.latency extended.logical_slots extended.slot_safety extended.repair
    extended.major_upgrade extended.stuck_starts extended.membership extended.lost extended.clone extended.lost_oracles extended.surroundings
    extended.archive_gate extended.point_in_time extended.archive_repair extended.whatif extended.dissolve extended.monitoring)
# Tests in which a few 100 ms decide: they have the machine for themselves.
set(alone test_operations.py::test_hooks test_synchronous.py::test_a_blink_of_the_network_fails_no_commit
          test_restart.py::test_standby_restarted_by_a_person test_salvage.py::test_a_host_that_does_not_answer_holds_up_nobody_for_long)
# A machine that does not keep up may raise an alert where none is due; those that are due come on any machine.
set(silence test_monitoring.py::test_a_switchover_is_silent)
set(elsewhere ${alone} ${silence})
list(TRANSFORM elsewhere PREPEND --deselect=)

# The entry KIND.TOPIC of this tier, with pytest's arguments. It runs through the command in `wrapper`, if that is set.
function(add_lab_test tier kind topic)
  set(name ${kind}.${topic})
  add_test(NAME ${name}
           COMMAND ${wrapper} ${REPLD_PYTHON} -B -m pytest -q -p no:cacheprovider --tb=short --durations=10 ${ARGN}
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES
    LABELS "integration;tier${tier}" TIMEOUT 900 SKIP_RETURN_CODE 77 ENVIRONMENT REPLD_BUILD=${PROJECT_BINARY_DIR})
  if(tier LESS 3)
    set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT REPLD_TEST_ALL=OFF)
  endif()
  if(tier GREATER 1)
    set_tests_properties(${name} PROPERTIES TIMEOUT 3600)
  endif()
  if(kind STREQUAL "sanitized")
    # Several such labs starve each other until leases expire.
    set_tests_properties(${name} PROPERTIES PROCESSORS 4)
  elseif(topic IN_LIST measuring)
    set_tests_properties(${name} PROPERTIES PROCESSORS 2)
  endif()
  if(NOT topic IN_LIST on_disk)
    set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT LAB_MEMORY=1)
  endif()
  if(topic IN_LIST on_installed OR kind STREQUAL "installed")
    set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT LAB_PG_BIN=)
  endif()
  if(name IN_LIST long)
    set_tests_properties(${name} PROPERTIES COST 1000)
  endif()
endfunction()

# Tier 1. Unless an entry names a version, it runs on the installed PostgreSQL (15 on Debian 12), and with --release on 18.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS default_tier.yaml)
file(STRINGS default_tier.yaml groups REGEX "^[a-z_]+:$")
list(TRANSFORM groups REPLACE ":" "")
foreach(group ${groups})
  add_lab_test(1 integration ${group} --group=${group})
endforeach()
add_lab_test(1 pg18 main --postgres=18 -m main)

# Tier 2: every other test of every file. test_upgrade*.py need earlier releases (../compat), and test_jobs.py and test_salvage.py have no other.
file(GLOB files CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
# These share one cluster: building one takes as long as their tests.
set(states test_cluster.py test_privileges.py test_http.py test_page.py test_proxy.py test_patroni.py)
set(operations test_pause.py test_operations.py test_poolers.py)
list(REMOVE_ITEM files test_upgrade.py test_upgrade_skipping.py test_jobs.py test_salvage.py ${states} ${operations})
foreach(topic states operations)
  add_lab_test(2 extended ${topic} --extended ${${topic}} ${elsewhere})
endforeach()
foreach(file ${files})
  string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" topic ${file})
  add_lab_test(2 extended ${topic} --extended ${file} ${elsewhere})
endforeach()
add_lab_test(2 extended silence ${silence})
add_lab_test(2 extended alone ${alone})
set_tests_properties(extended.alone PROPERTIES RUN_SERIAL TRUE)
set_property(TEST extended.manual extended.footprint APPEND PROPERTY LABELS docs)

# Real daemons under ASan and UBSan. A lab ends its daemons with SIGTERM, so each entry includes a shutdown and a leak check.
set(wrapper ${PROJECT_SOURCE_DIR}/tests/tools/sanitize.sh)
add_lab_test(2 sanitized election test_failover.py::test_crash_failover test_synchronous.py::test_crash_loses_nothing)
add_lab_test(2 sanitized switchover test_operations.py::test_switchover test_poolers.py::test_switchover_through_pgbouncer
  test_logical_slots.py::test_three_consumers_get_everything_through_a_switchover_and_a_crash)
add_lab_test(2 sanitized rejoin test_lost.py::test_the_report_is_the_net_effect
  test_failover.py::test_a_primary_that_is_lost_with_unsent_wal_is_rewound)
add_lab_test(2 sanitized clone test_verbs.py::test_clone_by_hand test_clone.py::test_another_node_is_promoted_while_it_is_copied)
add_lab_test(2 sanitized restore test_restore_timelines.py::test_a_time_in_the_replaced_history)
add_lab_test(2 sanitized major_upgrade test_major_upgrade.py::test_upgrade)
add_lab_test(2 sanitized shutdown test_cluster.py::test_standby_daemon_stops_and_starts
  test_own_way.py::test_a_host_that_is_shut_down_hands_over)

# Tier 3. Hosts in FIPS mode, with OpenSSL's own module.
set(wrapper sh -c [[LAB_FIPS=$("$0") && export LAB_FIPS && exec "$@"]] ${PROJECT_SOURCE_DIR}/tests/tools/fips_module.sh)
add_lab_test(3 fips hosts test_layouts.py test_secrets.py test_certificates.py)
unset(wrapper)
# Every crash point, seed and row of a table, where tier 2 takes a sample.
add_lab_test(3 exhaustive surroundings test_surroundings.py)
add_lab_test(3 exhaustive latency test_latency.py -k a_data_node_has_a_slow_disk)
add_lab_test(3 exhaustive archive_gate test_archive_gate.py -k no_failover_depends)
add_lab_test(3 exhaustive lost_oracles test_lost_oracles.py)
foreach(topic repair dissolve)
  add_lab_test(3 exhaustive ${topic} test_${topic}.py -k a_crash_at_any_step)
endforeach()
foreach(version 13 14 16 17 18 19)
  set(on pg${version})
  set(postgres --postgres=${version})
  if(NOT TEST ${on}.main)
    add_lab_test(3 ${on} main ${postgres} -m main)
  endif()
  # What differs by version: the tests with needs_postgres(), slots on a standby, and the format of WAL records.
  add_lab_test(3 ${on} specific ${postgres} -m "postgres and not main" --ignore=test_logical_slots.py)
  set(topics logical_slots lost_oracles)
  if(version EQUAL 13 OR version EQUAL 19)
    list(APPEND topics failover synchronous rogue slot_safety archive dead_ends archive_tools)
    add_lab_test(3 ${on} operations ${postgres} test_operations.py -k switchover)
    add_lab_test(3 ${on} slips ${postgres} test_slips.py -k create)
  endif()
  foreach(topic ${topics})
    add_lab_test(3 ${on} ${topic} ${postgres} test_${topic}.py ${elsewhere})
  endforeach()
endforeach()
# ./test.sh --release adds the main scenarios on the other versions, and the tests that do not apply to 18.
add_lab_test(3 installed main -m main)
add_lab_test(3 installed older --not-for=18)
foreach(version 13 16)
  add_lab_test(3 pg${version} older --postgres=${version} --not-for=15 --not-for=18)
endforeach()
set_property(TEST pg13.main pg14.main installed.main pg16.main pg17.main pg19.main pg13.older installed.older pg16.older
             APPEND PROPERTY LABELS release)
add_lab_test(3 pg14 stuck_starts --postgres=14 test_stuck_starts.py -k once_crashed)
add_lab_test(3 pg17 slot_maintenance --postgres=17 test_slot_maintenance.py)
