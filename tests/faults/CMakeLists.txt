# Fault scenarios on real clusters: a selection beside one other lab at most, and all of them alone.
# Exit code 77: this machine cannot cut hosts off.
find_program(REPLD_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(NOT REPLD_PYTHON)
  message(STATUS "no /usr/bin/python3: the fault scenarios are left out")
  return()
endif()
add_test(NAME faults.rules
         COMMAND ${REPLD_PYTHON} -B rules_test.py
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(faults.rules PROPERTIES LABELS faults TIMEOUT 60)
# Writes were lost when the daemon restarted while an application held every connection.
add_test(NAME faults.no_free_connection COMMAND ${REPLD_PYTHON} -B run.py L.A2 --mode async --untimed
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
add_test(NAME faults.selection
         COMMAND ${REPLD_PYTHON} -B run.py --selection --report ${CMAKE_CURRENT_BINARY_DIR}/report
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(faults.no_free_connection faults.selection PROPERTIES
  LABELS faults TIMEOUT 900 PROCESSORS 2 SKIP_RETURN_CODE 77
  # Twice the time for expected events; forbidden ones are judged as always.
  ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR};LAB_PATIENCE=2")
set_property(TEST faults.selection APPEND PROPERTY LABELS tier2)
foreach(group RANGE 1 4)
  add_test(NAME faults.all.${group}
           COMMAND ${REPLD_PYTHON} -B run.py --group ${group} --groups 4 --report ${CMAKE_CURRENT_BINARY_DIR}/report.${group}
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(faults.all.${group} PROPERTIES
    LABELS "faults;tier3" TIMEOUT 7200 RUN_SERIAL TRUE SKIP_RETURN_CODE 77 ENVIRONMENT REPLD_BUILD=${PROJECT_BINARY_DIR})
endforeach()
