# Small, and in memory as a whole: linked statically where the system has the libraries for it.
include(CheckCXXSourceCompiles)
set(CMAKE_REQUIRED_LINK_OPTIONS -static)
check_cxx_source_compiles("#include <cstdio>\nint main() { return std::puts(\"\"); }" REPLD_STATIC_LINK)
unset(CMAKE_REQUIRED_LINK_OPTIONS)

# A library plus main, so that tests link the same code.
add_library(repld_guard_program STATIC
  clocks.cpp
  connections.cpp
  deadline_file.cpp
  disk_thread.cpp
  fire.cpp
  gone_server.cpp
  guard.cpp
  jump_watch.cpp
  kill_pass.cpp
  predecessor.cpp
  privileges.cpp
  processes.cpp
  say.cpp
  standby_signal.cpp
  succession.cpp
  take_over.cpp
  waker.cpp
  watchdog.cpp
  # Pure text; the library it lives in needs libpq.
  ${PROJECT_SOURCE_DIR}/lib/postgres/server/server_title.cpp
)
target_include_directories(repld_guard_program PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_compile_options(repld_guard_program PRIVATE -fno-exceptions -fno-rtti)
target_link_libraries(repld_guard_program PUBLIC repld_guard_wire repld_options Threads::Threads)

add_executable(repld-guard main.cpp)
target_compile_options(repld-guard PRIVATE -fno-exceptions -fno-rtti)
target_link_libraries(repld-guard PRIVATE repld_guard_program repld_version)
if(REPLD_STATIC_LINK AND NOT REPLD_SANITIZE)
  target_link_options(repld-guard PRIVATE -static -Wl,--gc-sections)
endif()
install(TARGETS repld-guard RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
