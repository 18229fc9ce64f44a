# A guard whose wall clock a test can set ahead, and whose watchdog is a FIFO: the machine's own stay as they are.
add_executable(repld-guard-jump jumping_clock.cpp watchdog_device.cpp ${PROJECT_SOURCE_DIR}/daemon/helpers/guard/main.cpp)
target_link_options(repld-guard-jump PRIVATE -Wl,--wrap=ioctl,--wrap=clock_gettime)
target_link_libraries(repld-guard-jump PRIVATE repld_guard_program repld_version)
set_target_properties(repld-guard-jump PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/guard)

# The daemon's half of the protocol, as a program that a test can talk to.
add_executable(repld-guard-client client_program.cpp)
target_link_libraries(repld-guard-client PRIVATE repld_guard)
set_target_properties(repld-guard-client PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/guard)

find_program(REPLD_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(NOT REPLD_PYTHON)
  message(STATUS "no /usr/bin/python3: the guard's tests with real servers are left out")
  return()
endif()
foreach(topic fire shutdown orders opening takeover succession client)
  add_test(NAME guard.${topic}
           COMMAND ${REPLD_PYTHON} -B -m pytest -q -p no:cacheprovider --tb=short test_${topic}.py
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(guard.${topic} PROPERTIES
    LABELS integration TIMEOUT 300 PROCESSORS 2 SKIP_RETURN_CODE 77
    ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR}")
endforeach()
