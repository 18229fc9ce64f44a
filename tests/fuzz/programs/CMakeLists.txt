# A project of its own, because the parsers are compiled once more for it: with clang, with coverage
# and with sanitizers, unlike the rest. Built by ../CMakeLists.txt, or by hand:
#   cmake -S tests/fuzz/programs -B build/fuzz -G Ninja -D CMAKE_CXX_COMPILER=clang++-22
# With a compiler that does not bring libFuzzer the programs get plain_driver.cpp instead.
cmake_minimum_required(VERSION 4.4)
project(repld_fuzz LANGUAGES CXX)
include(CheckCXXSourceCompiles)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
get_filename_component(repository ${CMAKE_CURRENT_SOURCE_DIR}/../../.. ABSOLUTE)
set(lib ${repository}/lib)

find_package(Threads REQUIRED)
find_package(Boost 1.81 REQUIRED)
find_package(OpenSSL 3.0 REQUIRED)
find_package(PostgreSQL REQUIRED)
find_package(yaml-cpp REQUIRED)
find_package(spdlog REQUIRED)
find_package(nlohmann_json 3.10 REQUIRED)

set(CMAKE_REQUIRED_FLAGS -fsanitize=fuzzer,address,undefined)
check_cxx_source_compiles([[
  extern "C" int LLVMFuzzerTestOneInput(const unsigned char*, unsigned long) { return 0; }
]] HAVE_LIBFUZZER)
unset(CMAKE_REQUIRED_FLAGS)

set(sanitizers -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer)
set(coverage "")
if(HAVE_LIBFUZZER)
  set(coverage -fsanitize=fuzzer-no-link)
endif()

# -O1: the sanitizers' reports stay readable, and it compiles in half the time of -O2.
add_library(fuzz_options INTERFACE)
target_include_directories(fuzz_options INTERFACE ${lib} ${CMAKE_CURRENT_SOURCE_DIR})
target_compile_options(fuzz_options INTERFACE -g1 -Wall -Wextra -Wpedantic -Wshadow -Wconversion)
target_link_libraries(fuzz_options INTERFACE Boost::headers nlohmann_json::nlohmann_json
                                             PostgreSQL::PostgreSQL spdlog::spdlog)

# Most of the time goes to headers that the files of a folder share, so they are compiled together.
function(fuzz_by_folder library)
  get_target_property(files ${library} SOURCES)
  foreach(file ${files})
    cmake_path(GET file PARENT_PATH folder)
    cmake_path(GET folder FILENAME folder)
    set_source_files_properties(${file} PROPERTIES UNITY_GROUP ${folder})
  endforeach()
  set_target_properties(${library} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
endfunction()

# The parsers under test.
set(parsers
  api/cause.cpp api/codec.cpp api/error_codec.cpp
  core/cluster_state.cpp core/edit_distance.cpp core/error.cpp core/settings.cpp core/types.cpp core/units.cpp
  core/plain_text.cpp core/quoting.cpp core/strings.cpp core/utf8.cpp
  net/envelope.cpp net/frame.cpp net/hello.cpp net/http_message.cpp
  config/accepted.cpp config/describe.cpp config/endpoint.cpp config/loader.cpp config/problem.cpp
  config/section_reader.cpp
  config/command_line.cpp config/sections.cpp config/typed_text.cpp
  config/upgraded_values.cpp config/version_forms.cpp config/yaml_tree.cpp
  guard/note.cpp guard/record.cpp guard/wire.cpp
  logging/redact.cpp
  postgres/client/conninfo.cpp postgres/format/controldata.cpp postgres/format/data_mode.cpp
  postgres/format/settings_file.cpp postgres/format/wal_file.cpp postgres/rewind/rewind_fork.cpp
  postgres/server/postmaster.cpp postgres/server/server_title.cpp
  process/proc_table.cpp
  protocol/fields.cpp protocol/json_text.cpp protocol/message_codec.cpp protocol/state_codec.cpp
  storage/posix_file.cpp storage/register_file.cpp storage/register_reserve.cpp
  storage/register_store.cpp)
list(TRANSFORM parsers PREPEND ${lib}/)
add_library(fuzz_parsers STATIC ${parsers})
target_compile_options(fuzz_parsers PRIVATE -O1 ${sanitizers} ${coverage})
target_link_libraries(fuzz_parsers PUBLIC fuzz_options spdlog::spdlog yaml-cpp OpenSSL::Crypto)
fuzz_by_folder(fuzz_parsers)

add_library(fuzz_codec STATIC random_value.cpp)
target_compile_options(fuzz_codec PRIVATE -O1 ${sanitizers} ${coverage})
target_link_libraries(fuzz_codec PUBLIC fuzz_parsers)

# Other functions in the parsers' files refer to these; no input reaches them. Neither coverage
# nor sanitizers, which would take as long to compile as all the rest.
set(bystanders
  logging/line_sink.cpp logging/log.cpp
  platform/files.cpp platform/os_error.cpp
  process/child.cpp process/pidfd.cpp process/runner.cpp process/spawner.cpp)
list(TRANSFORM bystanders PREPEND ${lib}/)
add_library(fuzz_bystanders STATIC ${bystanders})
target_compile_options(fuzz_bystanders PRIVATE -O0)
fuzz_by_folder(fuzz_bystanders)
target_link_libraries(fuzz_parsers PUBLIC fuzz_bystanders)
target_link_libraries(fuzz_bystanders PUBLIC fuzz_parsers spdlog::spdlog Threads::Threads)

add_library(fuzz_entry OBJECT fuzz.cpp)
target_compile_options(fuzz_entry PRIVATE -O1 ${sanitizers})
target_link_libraries(fuzz_entry PUBLIC fuzz_options)
# Behind the parsers on the command line, so that of inline functions their instrumented copy is taken.
add_library(fuzz_json_mutator STATIC json_mutator.cpp)
target_compile_options(fuzz_json_mutator PRIVATE -O1)
target_link_libraries(fuzz_json_mutator PUBLIC fuzz_parsers)
target_link_options(fuzz_json_mutator INTERFACE LINKER:-u,LLVMFuzzerCustomMutator)
if(NOT HAVE_LIBFUZZER)
  add_library(fuzz_plain_driver OBJECT plain_driver.cpp)
  target_compile_options(fuzz_plain_driver PRIVATE -O1 ${sanitizers})
  target_link_libraries(fuzz_plain_driver PUBLIC fuzz_options)
endif()

# A program of one file, and its libraries beside the parsers.
function(fuzz_program name)
  add_executable(fuzz_${name} ${name}.cpp)
  target_compile_options(fuzz_${name} PRIVATE -O1 ${sanitizers} ${coverage})
  target_link_libraries(fuzz_${name} PRIVATE fuzz_entry fuzz_parsers ${ARGN} fuzz_bystanders)
  if(HAVE_LIBFUZZER)
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer,address,undefined)
  else()
    target_link_libraries(fuzz_${name} PRIVATE fuzz_plain_driver)
    target_link_options(fuzz_${name} PRIVATE ${sanitizers})
  endif()
endfunction()

fuzz_program(frame)
fuzz_program(envelope fuzz_json_mutator)
fuzz_program(http)
fuzz_program(message fuzz_codec fuzz_json_mutator)
fuzz_program(message_value fuzz_codec)
fuzz_program(state fuzz_codec fuzz_json_mutator)
fuzz_program(state_value fuzz_codec)
fuzz_program(register_file)
fuzz_program(register_store)
fuzz_program(config)
fuzz_program(conninfo)
fuzz_program(redact)
fuzz_program(controldata)
fuzz_program(history)
fuzz_program(guard)
fuzz_program(postmaster)
fuzz_program(settings_file)
fuzz_program(values)
