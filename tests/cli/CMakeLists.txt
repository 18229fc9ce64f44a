add_executable(cli_unit
  client_test.cpp
  moment_test.cpp
  point_in_time_test.cpp
  progress_test.cpp
  table_test.cpp
  text_test.cpp
  transport_test.cpp
  watch_test.cpp
)
target_link_libraries(cli_unit PRIVATE repld_cli repld_net repld_catch repld_options)
target_precompile_headers(cli_unit PRIVATE [["async/asio.hpp"]] <nlohmann/json.hpp>)
# As the unit tests: it runs for moments and is compiled often.
target_compile_options(cli_unit PRIVATE $<$<CONFIG:RelWithDebInfo>:-O0>)
add_test(NAME cli.unit COMMAND cli_unit)
set_tests_properties(cli.unit PROPERTIES LABELS cli TIMEOUT 120)

# Rewrite the expectations with: tests/cli/golden.py build/dev/cli/replctl --rewrite
find_package(Python3 3.9 COMPONENTS Interpreter)
if(Python3_FOUND)
  foreach(case check config create daemon doctor dsn event force import join matrix members operation pause rejoin repmgr restore secrets service settings show whatif
               show_without_daemon prepare_stop start_check switchover token usage watch)
    add_test(NAME cli.${case}
             COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/golden.py $<TARGET_FILE:replctl> ${case})
    set_tests_properties(cli.${case} PROPERTIES LABELS cli TIMEOUT 120)
  endforeach()
  add_test(NAME cli.terminal
           COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/terminal_test.py $<TARGET_FILE:replctl>)
  set_tests_properties(cli.terminal PROPERTIES LABELS cli TIMEOUT 120)
  add_test(NAME cli.manual
           COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/manual_test.py
                   $<TARGET_FILE:replctl> ${PROJECT_BINARY_DIR}/cli/manual)
  set_tests_properties(cli.manual PROPERTIES LABELS cli TIMEOUT 300)
endif()
