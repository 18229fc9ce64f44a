cmake_minimum_required(VERSION 4.4)
project(repld VERSION 0.7.0 DESCRIPTION "Failover manager for PostgreSQL" LANGUAGES CXX)

# tests/tools/arm64.sh builds the core with Debian's older cross compiler.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING)
  message(FATAL_ERROR "${CMAKE_CXX_COMPILER} is GCC ${CMAKE_CXX_COMPILER_VERSION}, but repld needs GCC 16. "
                      "Delete ${CMAKE_BINARY_DIR}, and see \"Without a package\" in docs/install.md.")
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
# There are no modules, and the scan would preprocess every unit once more.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "build type" FORCE)
endif()

option(REPLD_TESTS "build the tests" ON)
set(REPLD_SANITIZE "" CACHE STRING "sanitizers for every target: address,undefined or thread")
option(REPLD_SYSTEM_LIBRARIES "link libstdc++, yaml-cpp, fmt and spdlog dynamically, as distributions do" OFF)
# The sanitizers intercept functions of the shared libstdc++.
if(NOT REPLD_SYSTEM_LIBRARIES AND NOT REPLD_SANITIZE)
  set(REPLD_BUNDLED ON)
endif()

find_program(CCACHE_PROGRAM ccache)
if(CCACHE_PROGRAM)
  # Depend mode saves a run of the preprocessor on each miss.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_DEPEND=1 ${CCACHE_PROGRAM})
endif()

# .clang-tidy during the build. It is slow and has a build directory of its own:
# cmake --preset dev -B build/tidy -D REPLD_CLANG_TIDY=ON -D CMAKE_UNITY_BUILD=OFF && cmake --build build/tidy
option(REPLD_CLANG_TIDY "run clang-tidy 22 on every file that is compiled" OFF)
if(REPLD_CLANG_TIDY)
  find_program(CLANG_TIDY_PROGRAM NAMES clang-tidy-22 REQUIRED)
  set(CMAKE_CXX_CLANG_TIDY ${CLANG_TIDY_PROGRAM} --quiet)
  set(CMAKE_DISABLE_PRECOMPILE_HEADERS ON)  # clang cannot read those of g++
endif()

find_package(Threads REQUIRED)
find_package(Boost 1.81 REQUIRED)
find_package(OpenSSL 3.0 REQUIRED)
find_package(PostgreSQL REQUIRED)
find_package(yaml-cpp REQUIRED)
find_package(spdlog REQUIRED)
find_package(nlohmann_json 3.10 REQUIRED)
find_package(CLI11 2.1 REQUIRED)

# Every target links this one: warnings, include root, sanitizers. Nothing is set globally.
add_library(repld_options INTERFACE)
target_include_directories(repld_options INTERFACE ${PROJECT_SOURCE_DIR}/lib)
target_compile_options(repld_options INTERFACE -Wall -Wextra -Wpedantic -Wshadow -Wconversion)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  target_compile_options(repld_options INTERFACE
    # g++ sees Asio's recycled coroutine frames as allocated by one function and freed by another.
    -Wno-mismatched-new-delete
    # Files compiled together: a coroutine's frame holds a local type of its file, as it may.
    $<$<BOOL:${CMAKE_UNITY_BUILD}>:-Wno-subobject-linkage>)
else()
  # clang's -Wconversion includes this one; that of g++ does not.
  target_compile_options(repld_options INTERFACE -Wno-sign-conversion)
endif()
# By default g++ collects its garbage from 128 MB on, which takes an eighth of the time.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT REPLD_CLANG_TIDY)
  target_compile_options(repld_options INTERFACE --param=ggc-min-heapsize=1000000)
endif()
# The debug symbol packages need it, and not every linker adds it by default.
target_link_options(repld_options INTERFACE -Wl,--build-id)
if(REPLD_BUNDLED)
  # libgcc stays shared: the static one needs glibc 2.35.
  target_link_options(repld_options INTERFACE -static-libstdc++ -Wl,--gc-sections)
endif()
if(REPLD_SANITIZE)
  target_compile_options(repld_options INTERFACE -fsanitize=${REPLD_SANITIZE} -fno-omit-frame-pointer)
  target_link_options(repld_options INTERFACE -fsanitize=${REPLD_SANITIZE})
  if(REPLD_SANITIZE STREQUAL "address,undefined" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # Inline checks and UBSan's checks of every pointer nearly double the build time. ASan reports an invalid access anyway.
    target_compile_options(repld_options INTERFACE --param=asan-instrumentation-with-call-threshold=0
                                                   -fno-sanitize=null,alignment,vptr,pointer-overflow,object-size)
  elseif(REPLD_SANITIZE STREQUAL "thread")
    # Asio uses atomic_thread_fence, of which g++ says that the sanitizer does not know it.
    target_compile_options(repld_options INTERFACE -Wno-tsan)
  endif()
endif()

# Every unit instantiates the same templates of Asio, the JSON library and fmt, so a few large units
# take far less time than many small ones. Each needs up to 3 GB.
option(REPLD_LARGE_UNITS "unity builds: few large units; OFF: one per directory, quicker after an edit" ON)
cmake_host_system_information(RESULT megabytes QUERY TOTAL_PHYSICAL_MEMORY)
math(EXPR large_jobs "(${megabytes} - 1024) / 3072")
if(large_jobs LESS 1)
  set(large_jobs 1)
endif()
set_property(GLOBAL APPEND PROPERTY JOB_POOLS large_units=${large_jobs})

# A static library of every source file below the current directory, except those whose relative
# path matches EXCLUDE. A unity build has one unit for each pattern in UNITS, and one for the rest.
function(repld_library target)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "" EXCLUDE UNITS)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *.cpp)
  if(ARG_EXCLUDE)
    list(FILTER sources EXCLUDE REGEX ${ARG_EXCLUDE})
  endif()
  add_library(${target} STATIC ${sources})
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
  if(CMAKE_UNITY_BUILD AND REPLD_LARGE_UNITS)
    set_target_properties(${target} PROPERTIES JOB_POOL_COMPILE large_units)
  endif()
  foreach(source ${sources})
    get_filename_component(unit ${target}/${source} DIRECTORY)
    if(REPLD_LARGE_UNITS)
      set(unit ${target})
      foreach(pattern ${ARG_UNITS})
        if(source MATCHES "^(${pattern})/")
          string(REGEX MATCH "^[a-z]+" unit ${pattern})
        endif()
      endforeach()
    endif()
    string(MAKE_C_IDENTIFIER ${unit} group)
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
  endforeach()
endfunction()

# Compiles each target as a single unit, for which a precompiled header would only be extra work.
function(repld_one_unit)
  if(CMAKE_UNITY_BUILD AND REPLD_LARGE_UNITS)
    set_target_properties(${ARGN} PROPERTIES UNITY_BUILD_BATCH_SIZE 0 DISABLE_PRECOMPILE_HEADERS ON JOB_POOL_COMPILE large_units)
  endif()
endfunction()

include(GNUInstallDirs)
add_subdirectory(lib)
add_subdirectory(daemon)
add_subdirectory(cli)
# These wait for disks and networks. With -O1 they are compiled in two thirds of the time.
foreach(target repld repld_daemon repld_cli repld_import repld_net repld_postgres repld_schema)
  target_compile_options(${target} PRIVATE $<$<CONFIG:RelWithDebInfo>:-O1>)
endforeach()
if(REPLD_SANITIZE MATCHES undefined AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # With g++'s shared runtimes, UBSan ignores log_path, and a test would miss a daemon's report.
  foreach(target repld replctl repld-gate repld-guard)
    target_link_options(${target} PRIVATE -static-libasan -static-libubsan)
  endforeach()
endif()
repld_one_unit(repld_cli repld_config repld_core repld_guard repld_logging repld_net repld_pgfiles repld_process repld_protocol repld_schema)
if(REPLD_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()

# The documents keep their places, so that the links which an operator follows lead somewhere.
install(FILES README.md CHANGELOG.md SECURITY.md LICENSE NOTICES DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} FILES_MATCHING PATTERN "*.md" PATTERN "*.png")
install(FILES config/repld.yaml config/haproxy.cfg config/keepalived.conf config/vip-manager
        DESTINATION ${CMAKE_INSTALL_DOCDIR}/config)
install(DIRECTORY config/ansible config/prometheus config/grafana DESTINATION ${CMAKE_INSTALL_DOCDIR}/config)
install(FILES systemd/README.md DESTINATION ${CMAKE_INSTALL_DOCDIR}/systemd)
install(DIRECTORY systemd/ DESTINATION lib/systemd/system FILES_MATCHING PATTERN "*.service" PATTERN "*.target" PATTERN "*.d" EXCLUDE)
# It leaves servers alone that repld does not manage, and never makes a unit fail.
install(FILES systemd/postgresql@.service.d/10-repld-stop.conf DESTINATION lib/systemd/system/postgresql@.service.d)
# The other drop-ins for PostgreSQL's own units are examples: they change units that are not ours.
install(DIRECTORY systemd/postgresql@.service.d systemd/postgresql-NN.service.d
        DESTINATION ${CMAKE_INSTALL_DOCDIR}/systemd FILES_MATCHING PATTERN "*.conf")
install(CODE "set(manual \"${CMAKE_INSTALL_DOCDIR}\")")
install(SCRIPT config/packages/manual_links.cmake)
