repld_unit(config
  command_line_test.cpp
  endpoint_test.cpp
  kept_config_test.cpp
  line_sink_test.cpp
  loader_test.cpp
  log_test.cpp
  redact_test.cpp
  sections_test.cpp
  server_files_test.cpp
  text_test.cpp
  typed_text_test.cpp
  units_test.cpp
  upgraded_values_test.cpp
  yaml_tree_test.cpp
)
target_link_libraries(unit_config PRIVATE repld_platform nlohmann_json::nlohmann_json)
target_precompile_headers(unit_config PRIVATE "${CMAKE_CURRENT_SOURCE_DIR}/../catch.hpp")
target_compile_definitions(unit_config PRIVATE
  REPLD_EXAMPLE_FILE="${CMAKE_CURRENT_SOURCE_DIR}/../../../config/repld.yaml")
