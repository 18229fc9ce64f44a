# What works on files alone. repld-gate links it without libpq and Asio.
set(file_sources archive/archive_order.cpp datadir/layout.cpp format/conf_files.cpp format/control_file.cpp format/data_mode.cpp
  format/debian_cluster.cpp format/segment_check.cpp format/settings_file.cpp format/wal_file.cpp format/wal_scan.cpp
  gate/gate_decision.cpp gate/gate_setting.cpp gate/gate_state.cpp server/server_files.cpp)
add_library(repld_pgfiles STATIC ${file_sources})
target_link_libraries(repld_pgfiles PUBLIC repld_core repld_options PRIVATE repld_platform)
# This file checksums whole segments within time limits, also in builds that are not optimized.
set_source_files_properties(format/wal_scan.cpp PROPERTIES COMPILE_OPTIONS -O2 SKIP_UNITY_BUILD_INCLUSION ON)

list(JOIN file_sources "|" file_pattern)
repld_library(repld_postgres EXCLUDE "^(${file_pattern})$" UNITS server)
target_link_libraries(repld_postgres
  PUBLIC repld_pgfiles repld_core repld_async repld_process repld_options
  PRIVATE repld_api repld_operation repld_platform repld_logging nlohmann_json::nlohmann_json OpenSSL::Crypto PostgreSQL::PostgreSQL Threads::Threads)
target_precompile_headers(repld_postgres PRIVATE [["async/asio.hpp"]] <filesystem> <spdlog/fmt/fmt.h>)
