# Files, messages and answers of the released commits still work (README.md).
set(REPLD_PREVIOUS_RELEASE e932b505)
set(REPLD_SKIPPED_RELEASE 958a9687)

# files_test.cpp and messages_test.cpp are part of unit_daemon, schema_test.cpp of unit_schema.
foreach(program unit_daemon unit_schema)
  target_include_directories(${program} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
  target_compile_definitions(${program} PRIVATE REPLD_RELEASED="${CMAKE_CURRENT_SOURCE_DIR}/released")
endforeach()

set(python /usr/bin/python3 -B)
add_test(NAME compat.commands
         COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/commands_test.py $<TARGET_FILE:replctl>)
set_tests_properties(compat.commands PROPERTIES LABELS compat TIMEOUT 120)

# ./test.sh --all builds the previous release and the one before it, and upgrades a cluster of each; --release only the former.
foreach(commit ${REPLD_PREVIOUS_RELEASE} ${REPLD_SKIPPED_RELEASE})
  add_test(NAME compat.build.${commit}
           COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/build_released.sh ${commit} ${PROJECT_BINARY_DIR}/released/${commit})
  set_tests_properties(compat.build.${commit} PROPERTIES
    LABELS "versions;tier3" TIMEOUT 3600 RUN_SERIAL TRUE SKIP_RETURN_CODE 77 FIXTURES_SETUP released.${commit})
endforeach()
set_property(TEST compat.build.${REPLD_PREVIOUS_RELEASE} APPEND PROPERTY LABELS previous_release)

function(repld_release_test name commit directory)
  add_test(NAME compat.${name} COMMAND ${python} -m pytest -q -p no:cacheprovider --tb=short ${ARGN}
           WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/${directory})
  set_tests_properties(compat.${name} PROPERTIES
    LABELS "versions;tier3" TIMEOUT 1200 RUN_SERIAL TRUE SKIP_RETURN_CODE 77 FIXTURES_REQUIRED released.${commit}
    ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR};REPLD_RELEASED=${PROJECT_BINARY_DIR}/released/${commit}/build")
endfunction()
repld_release_test(upgrade ${REPLD_PREVIOUS_RELEASE} integration test_upgrade.py)
set_property(TEST compat.upgrade APPEND PROPERTY LABELS release)
repld_release_test(guard ${REPLD_PREVIOUS_RELEASE} guard test_succession.py -k previous_release)
repld_release_test(skip ${REPLD_SKIPPED_RELEASE} integration test_upgrade_skipping.py)
repld_release_test(packages ${REPLD_PREVIOUS_RELEASE} hosts test_packages.py -k previous_release)
repld_release_test(packages_skip ${REPLD_SKIPPED_RELEASE} hosts test_packages.py -k skipping_a_release)
