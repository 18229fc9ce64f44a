# The members of many clusters without PostgreSQL, for run.py witness: cmake --build BUILD --target repld_crowd
add_executable(repld_crowd crowd/main.cpp crowd/cluster_files.cpp crowd/register_node.cpp)
target_link_libraries(repld_crowd PRIVATE repld_daemon CLI11::CLI11)
target_include_directories(repld_crowd PRIVATE crowd)
set_target_properties(repld_crowd PROPERTIES EXCLUDE_FROM_ALL TRUE)

# The arithmetic of the bench; it measures only by hand: tests/bench/run.py.
find_program(REPLD_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(NOT REPLD_PYTHON)
  message(STATUS "no /usr/bin/python3: the test of the bench is left out")
  return()
endif()
add_test(NAME bench.phases
         COMMAND ${REPLD_PYTHON} -B phases_test.py
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(bench.phases PROPERTIES LABELS bench TIMEOUT 60)
