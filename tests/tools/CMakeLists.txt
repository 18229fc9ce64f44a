if(REPLD_BUNDLED)
  add_test(NAME portable COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/portable.sh
           $<TARGET_FILE:repld> $<TARGET_FILE:replctl> $<TARGET_FILE:repld-gate> $<TARGET_FILE:repld-guard>)
  set_tests_properties(portable PROPERTIES LABELS unit TIMEOUT 60)
endif()

find_program(REPLD_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
add_test(NAME tools.tiers COMMAND ${REPLD_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run_tiers_test.py)
set_tests_properties(tools.tiers PROPERTIES LABELS unit TIMEOUT 120)

# The unit tests that need a server, on each version of PostgreSQL that postgres_versions.sh has fetched.
foreach(version 13 14 16 17 18 19)
  add_test(NAME pg${version}.unit COMMAND ${REPLD_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/versions.py ${version} ${PROJECT_BINARY_DIR})
  set_tests_properties(pg${version}.unit PROPERTIES LABELS "versions;tier3" TIMEOUT 3600 RUN_SERIAL TRUE SKIP_RETURN_CODE 77)
endforeach()

add_test(NAME arm64 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/arm64.sh)
# ./test.sh --all builds these programs. Their reports go to standard error, and end the program.
add_test(NAME sanitized.unit COMMAND ${CMAKE_CTEST_COMMAND} --preset asan -R "^unit\\." --no-tests=error
         WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
set_tests_properties(arm64 sanitized.unit PROPERTIES LABELS tier3 TIMEOUT 7200 RUN_SERIAL TRUE)
