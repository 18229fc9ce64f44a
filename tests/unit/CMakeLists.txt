# They run for moments and are compiled often.
add_compile_options($<$<CONFIG:RelWithDebInfo>:-O0>)

# One test program per library part: <part>_test.cpp files of a part link to one binary `unit_<part>`.
# Catch2 2 (Debian 12) and 3 (newer): catch.hpp of this folder hides the difference.
add_library(repld_catch INTERFACE)
target_include_directories(repld_catch INTERFACE ${CMAKE_CURRENT_SOURCE_DIR})
if(Catch2_VERSION VERSION_GREATER_EQUAL 3)
  target_link_libraries(repld_catch INTERFACE Catch2::Catch2WithMain)
  target_compile_definitions(repld_catch INTERFACE REPLD_CATCH2_V3)
else()
  add_library(repld_catch_main STATIC catch_main.cpp)
  target_link_libraries(repld_catch_main PUBLIC Catch2::Catch2)
  target_link_libraries(repld_catch INTERFACE Catch2::Catch2 repld_catch_main)
endif()

# For tests with real servers.
set(own_memory ${PROJECT_SOURCE_DIR}/tests/tools/own_memory.sh)

# Seconds after which a test program counts as hung. A sanitized build is unoptimized, and up to ten times slower.
set(unit_timeout 120)
set(unit_filter "")
if(REPLD_SANITIZE)
  set(unit_timeout 1200)
  # There, encoding megabytes of JSON blocks the event loop for longer than the time limits under test.
  set(unit_filter "~[throughput]")
endif()

function(repld_unit part)
  add_executable(unit_${part} ${ARGN})
  target_link_libraries(unit_${part} PRIVATE repld_${part} repld_catch repld_options)
  set(wrapper "")
  if(part MATCHES "^(postgres|schema)$")
    set(wrapper ${own_memory})
  endif()
  add_test(NAME unit.${part} COMMAND ${wrapper} $<TARGET_FILE:unit_${part}> ${unit_filter})
  set_tests_properties(unit.${part} PROPERTIES LABELS unit TIMEOUT ${unit_timeout})
  # These wait for real time, beside one other test of that kind (../integration/CMakeLists.txt) or alone.
  if(part MATCHES "^(process|postgres)$")
    set_tests_properties(unit.${part} PROPERTIES PROCESSORS 2)
  elseif(part STREQUAL "net")
    set_tests_properties(unit.net PROPERTIES RUN_SERIAL TRUE)
  endif()
endfunction()

foreach(part core protocol config storage async process net postgres schema guard daemon import)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${part}/CMakeLists.txt)
    add_subdirectory(${part})
  endif()
endforeach()

# Everything that the entries "unit.*" run.
add_custom_target(unit_programs)
add_dependencies(unit_programs unit_async unit_config unit_core unit_daemon unit_guard unit_import unit_net unit_postgres
  unit_postgres_server unit_postgres_swap unit_process unit_protocol unit_schema unit_storage)
