# Files, messages and answers of the released commits still work (README.md).
set(REPLD_RELEASED_COMMITS 313d6e5 d567240f 9cdfe504 206c2c06 958a9687)

# files_test.cpp and messages_test.cpp are part of unit_daemon, schema_test.cpp of unit_schema.
foreach(program unit_daemon unit_schema)
  target_include_directories(${program} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
  target_compile_definitions(${program} PRIVATE REPLD_RELEASED="${CMAKE_CURRENT_SOURCE_DIR}/released")
endforeach()

set(python /usr/bin/python3 -B)
add_test(NAME compat.commands
         COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/commands_test.py $<TARGET_FILE:replctl>)
set_tests_properties(compat.commands PROPERTIES LABELS compat TIMEOUT 120)

# The releases before 0.3 have no lib/api.
add_executable(enum_messages enum_messages.cpp ${PROJECT_SOURCE_DIR}/daemon/slots/slot_reports.cpp)
target_include_directories(enum_messages PRIVATE ${PROJECT_SOURCE_DIR}/daemon)
target_link_libraries(enum_messages PRIVATE repld_api repld_logging)
target_compile_options(enum_messages PRIVATE $<$<CONFIG:RelWithDebInfo>:-O0>)
set(release 0)
foreach(commit ${REPLD_RELEASED_COMMITS})
  math(EXPR release "${release} + 1")
  if(release GREATER 2)
    add_test(NAME compat.enums.${commit} COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/enums_test.py
             $<TARGET_FILE:enum_messages> ${CMAKE_CXX_COMPILER} ${commit} ${release})
    set_tests_properties(compat.enums.${commit} PROPERTIES LABELS compat TIMEOUT 300 SKIP_RETURN_CODE 77)
  endif()
endforeach()

# Builds each of them, and runs its programs beside these: ./test.sh --all
foreach(commit ${REPLD_RELEASED_COMMITS})
  set(released ${PROJECT_BINARY_DIR}/released/${commit})
  add_test(NAME compat.build.${commit} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/build_released.sh ${commit} ${released})
  set_tests_properties(compat.build.${commit} PROPERTIES
    LABELS "versions;tier3" TIMEOUT 3600 RUN_SERIAL TRUE SKIP_RETURN_CODE 77 FIXTURES_SETUP released.${commit})
  add_test(NAME compat.upgrade.${commit}
           COMMAND ${python} -m pytest -q -p no:cacheprovider --tb=short test_upgrade.py
           WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/integration)
  add_test(NAME compat.guard.${commit}
           COMMAND ${python} -m pytest -q -p no:cacheprovider --tb=short test_succession.py -k earlier_release
           WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/guard)
  add_test(NAME compat.hosts.${commit}
           COMMAND ${python} -m pytest -q -p no:cacheprovider --tb=short test_units.py -k earlier_release
           WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/hosts)
  set_tests_properties(compat.upgrade.${commit} compat.guard.${commit} compat.hosts.${commit} PROPERTIES
    LABELS "versions;tier3" TIMEOUT 1200 RUN_SERIAL TRUE SKIP_RETURN_CODE 77 FIXTURES_REQUIRED released.${commit}
    ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR};REPLD_RELEASED=${released}/build")
endforeach()
# Only the first release knows no major upgrade.
add_test(NAME compat.major_upgrade
         COMMAND ${python} -m pytest -q -p no:cacheprovider --tb=short test_major_upgrade_clusters.py -k would_forget_the_upgrade
         WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/integration)
set_tests_properties(compat.major_upgrade PROPERTIES
  LABELS "versions;tier3" TIMEOUT 1200 SKIP_RETURN_CODE 77 FIXTURES_REQUIRED released.313d6e5
  ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR};REPLD_RELEASED=${PROJECT_BINARY_DIR}/released/313d6e5/build")
