# Fuzz programs (README.md). They are a project of their own, built with clang whichever compiler this one is
# built with, and with this one's compiler where clang or its libFuzzer is missing.
option(REPLD_FUZZ "build and run the fuzz programs" ON)
if(NOT REPLD_FUZZ)
  return()
endif()
set(REPLD_FUZZ_SECONDS 300 CACHE STRING "how long ctest lets each fuzz program run")

find_program(REPLD_FUZZ_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(NOT REPLD_FUZZ_PYTHON)
  message(STATUS "no /usr/bin/python3: the fuzz tests are left out")
  return()
endif()

# Only a clang that can link a fuzz program: the runtime is a package of its own.
find_program(REPLD_FUZZ_CLANG NAMES clang++-22)
set(fuzz_compiler ${CMAKE_CXX_COMPILER})
if(REPLD_FUZZ_CLANG)
  file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/probe.cpp
       "#include <string>\n"
       "extern \"C\" int LLVMFuzzerTestOneInput(const unsigned char* d, unsigned long n)\n"
       "{ return std::string(d, d + n) == \"x\"; }\n")
  execute_process(
    COMMAND ${REPLD_FUZZ_CLANG} -std=c++23 -fsanitize=fuzzer,address,undefined
            ${CMAKE_CURRENT_BINARY_DIR}/probe.cpp -o ${CMAKE_CURRENT_BINARY_DIR}/probe
    RESULT_VARIABLE fuzz_probe OUTPUT_QUIET ERROR_QUIET)
  if(fuzz_probe EQUAL 0)
    set(fuzz_compiler ${REPLD_FUZZ_CLANG})
  endif()
endif()
if(NOT fuzz_compiler STREQUAL REPLD_FUZZ_CLANG)
  message(STATUS "no clang++ with libFuzzer: fuzz programs with ${CMAKE_CXX_COMPILER}, without coverage")
endif()

include(ExternalProject)
set(fuzz_build ${CMAKE_CURRENT_BINARY_DIR}/programs)
ExternalProject_Add(fuzz_programs
  SOURCE_DIR ${CMAKE_CURRENT_SOURCE_DIR}/programs
  BINARY_DIR ${fuzz_build}
  PREFIX ${CMAKE_CURRENT_BINARY_DIR}/project
  CMAKE_ARGS -D CMAKE_CXX_COMPILER=${fuzz_compiler}
             -D CMAKE_CXX_COMPILER_LAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER}
  BUILD_ALWAYS ON  # the inner build knows what has changed; it takes no time when nothing has
  INSTALL_COMMAND ""
  USES_TERMINAL_BUILD ON)

file(GLOB fuzz_corpora RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/corpus
     CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/corpus/*)
math(EXPR fuzz_timeout "${REPLD_FUZZ_SECONDS} + 300")
foreach(target ${fuzz_corpora})
  add_test(NAME fuzz.${target}
           COMMAND ${REPLD_FUZZ_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py --build ${fuzz_build}
                   --seconds ${REPLD_FUZZ_SECONDS} ${target})
  set_tests_properties(fuzz.${target} PROPERTIES LABELS "fuzz;tier3" TIMEOUT ${fuzz_timeout} PROCESSORS 2)
endforeach()
