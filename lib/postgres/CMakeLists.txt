repld_library(repld_postgres UNITS server)
target_link_libraries(repld_postgres
  PUBLIC repld_core repld_async repld_process repld_options
  PRIVATE repld_operation repld_platform repld_logging nlohmann_json::nlohmann_json OpenSSL::Crypto PostgreSQL::PostgreSQL Threads::Threads)
target_precompile_headers(repld_postgres PRIVATE [["async/asio.hpp"]] <filesystem> <spdlog/fmt/fmt.h>)
# Sanitized builds are unoptimized. This file checksums whole segments within time limits.
if(REPLD_SANITIZE)
  set_source_files_properties(format/wal_scan.cpp PROPERTIES COMPILE_OPTIONS -O2 SKIP_PRECOMPILE_HEADERS ON)
endif()
