# Real PostgreSQL and real faults, through pytest. Exit code 77 is the runner's "this machine cannot".
#
# A lab sleeps for most of its time. ctest -j 4 suits two cores (test.sh): four labs beside each other, or two of those that
# judge by durations. Where a gap in the writes is the verdict, the files lie on the disk, as users' do; all others in memory.
find_program(REPLD_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(NOT REPLD_PYTHON)
  message(STATUS "no /usr/bin/python3: the integration tests are left out")
  return()
endif()
set(on_disk failover salvage guard restart partition synchronous pair)
set(measuring ${on_disk} operations rogue own_way silence)
# Seconds of the longest topics, which begin first.
set(long major_upgrade:190 point_in_time:150 main:100 monitoring:70 operations:160 archive:160 dead_ends:100 states:150
    major_upgrade_clusters:120 progress:120 rogue:110 slips:110 major_upgrade_packages:80 mark:90 major_upgrade_links:80 verbs:70
    major_upgrade_safety:90 exits:80 hints:60 repair:200 latency:140 dissolve:150
    failover:70 secrets:70 clone:70 clients:70 partition:70 ways_out:60)
# With --all these can take more than 15 minutes.
set(very_long verdicts archive_gaps latency lost_oracles logical_slots slot_safety repair dissolve major_upgrade
    operations stuck_starts membership lost clone)
# Tests in which a few 100 ms decide: they have the machine for themselves.
set(alone test_operations.py::test_hooks test_synchronous.py::test_a_blink_of_the_network_fails_no_commit
          test_restart.py::test_standby_restarted_by_a_person)
list(TRANSFORM alone PREPEND --deselect= OUTPUT_VARIABLE not_alone)

function(add_integration name)
  add_test(NAME integration.${name}
           COMMAND ${REPLD_PYTHON} -B -m pytest -q -p no:cacheprovider --tb=short ${ARGN}
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(integration.${name} PROPERTIES
    LABELS integration TIMEOUT 900 SKIP_RETURN_CODE 77
    ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR};REPLD_TEST_ALL=${REPLD_TEST_VERSIONS}")
  string(REGEX REPLACE "\\.[0-9]+$" "" topic ${name})
  if(topic IN_LIST measuring)
    set_tests_properties(integration.${name} PROPERTIES PROCESSORS 2)
  endif()
  if(NOT topic IN_LIST on_disk)
    set_property(TEST integration.${name} APPEND PROPERTY ENVIRONMENT LAB_MEMORY=1)
  endif()
  if(topic IN_LIST very_long)
    set_tests_properties(integration.${name} PROPERTIES TIMEOUT 3600)
  endif()
  if(long MATCHES "(^|;)${topic}:([0-9]+)")
    set_tests_properties(integration.${name} PROPERTIES COST ${CMAKE_MATCH_2})
  endif()
endfunction()

# Topics that share one cluster: building one takes as long as their tests.
add_integration(states test_cluster.py test_privileges.py test_http.py test_page.py test_proxy.py test_patroni.py)
add_integration(operations test_pause.py test_operations.py test_poolers.py ${not_alone})
add_integration(alone ${alone})
set_tests_properties(integration.alone PROPERTIES RUN_SERIAL TRUE)
foreach(topic
    lab
    config
    failover
    salvage
    guard
    restart
    slips
    partition
    lost
    lost_oracles
    far_rejoin
    synchronous
    health
    hints
    hints_cluster
    hints_host
    whatif
    membership
    if_needed
    addresses
    input
    shared_witness
    certificates
    point_in_time
    rolling_restart
    restore_timelines
    new_cluster
    pair
    rogue
    mark
    power
    cascade
    replay
    progress
    latency
    logical_slots
    slot_safety
    file_edits
    verbs
    clone
    host_files
    parameters
    fitness
    sync
    archive
    archive_gaps
    verdicts
    client_readiness
    dead_ends
    stuck_starts
    twin_timelines
    origin
    foreign_archive
    torn_record
    confirmations
    streamed_backup
    archive_tools
    restore
    major_upgrade
    major_upgrade_clusters
    major_upgrade_safety
    secrets
    ways_out
    force
    sites
    exits
    own_way
    footprint
    manual
    import_repmgr
    import_patroni
    import_patroni_parser
    repair
    dissolve
    adoption
)
  add_integration(${topic} test_${topic}.py ${not_alone})
endforeach()

# All of the above run on the installed PostgreSQL, which is 15 on Debian 12. test.sh fetches the others.
add_integration(main.18 --postgres=18 -m main)
if(REPLD_TEST_VERSIONS)
  foreach(topic busy_servers clients command_routing connections data_directory incidents layouts major_upgrade_links major_upgrade_packages
      major_upgrade_redhat overlapping_failures processes restore_places slot_maintenance switchover_obstacles synchronous_standbys)
    add_integration(${topic} test_${topic}.py)
  endforeach()
  # A machine that does not keep up may raise an alert where none is due; those that are due come on any machine.
  set(silence test_monitoring.py::test_a_switchover_is_silent)
  add_integration(silence ${silence})
  add_integration(monitoring test_monitoring.py --deselect=${silence})
  add_integration(switchover_obstacles.14 --postgres=14 test_switchover_obstacles.py -k exclusive)
  add_integration(stuck_starts.14 --postgres=14 test_stuck_starts.py -k "once_crashed or statistics")
  add_integration(slot_maintenance.17 --postgres=17 test_slot_maintenance.py -k "not are_judged")
  add_integration(connections.17 --postgres=17 test_connections.py -k sslnegotiation)
  add_integration(connections.13 --postgres=13 test_connections.py -k server_does_not)
  foreach(version 13 14 16 17 18 19)
    if(NOT TEST integration.main.${version})
      add_integration(main.${version} --postgres=${version} -m main)
    endif()
    foreach(topic failover synchronous rogue logical_slots slot_safety lost_oracles archive dead_ends archive_tools)
      add_integration(${topic}.${version} --postgres=${version} test_${topic}.py ${not_alone})
    endforeach()
    add_integration(operations.${version} --postgres=${version} test_operations.py -k switchover)
    add_integration(slips.${version} --postgres=${version} test_slips.py -k create)
  endforeach()
endif()
