# Booted hosts, through pytest; with ./test.sh --all, and the guide also with --release. Exit code 77: this machine cannot boot them.
find_program(REPLD_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
# Few entries, since the tests share the images, the packages and a cluster.
add_test(NAME hosts COMMAND ${REPLD_PYTHON} -B -m pytest -q -p no:cacheprovider --tb=short --ignore=test_guide.py
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
add_test(NAME hosts.guide COMMAND ${REPLD_PYTHON} -B -m pytest -q -p no:cacheprovider --tb=short test_guide.py
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(hosts hosts.guide PROPERTIES
  LABELS "hosts;docs;tier3" TIMEOUT 5400 PROCESSORS 2 COST 400 SKIP_RETURN_CODE 77
  ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR};REPLD_TEST_ALL=ON;LAB_MEMORY=1;LAB_PG_BIN=")
set_property(TEST hosts.guide APPEND PROPERTY LABELS release)
# The same packages on Debian 13 and Ubuntu 22.04 and 24.04, each with its own PostgreSQL.
set(more_on_noble test_guide.py)
foreach(release trixie jammy noble)
  add_test(NAME hosts.${release} COMMAND ${REPLD_PYTHON} -B -m pytest -q -p no:cacheprovider --tb=short
           test_install.py::test_quick_start test_packages.py::test_a_lost_host_boots_as_a_standby ${more_on_${release}}
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(hosts.${release} PROPERTIES LABELS "hosts;docs;tier3" TIMEOUT 3600 PROCESSORS 2 SKIP_RETURN_CODE 77
    ENVIRONMENT "REPLD_BUILD=${PROJECT_BINARY_DIR};REPLD_TEST_ALL=ON;LAB_MEMORY=1;HOSTS_RELEASE=${release}")
endforeach()
# It compiles the programs once more, inside the image.
add_test(NAME containers COMMAND ${REPLD_PYTHON} -B containers.py WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(containers PROPERTIES LABELS "hosts;docs;tier3" TIMEOUT 5400 PROCESSORS 2 SKIP_RETURN_CODE 77)
