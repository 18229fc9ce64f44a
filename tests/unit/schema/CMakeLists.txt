repld_unit(schema
  cluster_objects_test.cpp
  hba_lines_test.cpp
  history_test.cpp
  metadata_writer_test.cpp
  migrations_test.cpp
  password_test.cpp
  row_json_test.cpp
  written_rows_test.cpp
  ../postgres/real_server.cpp
  ../../compat/schema_test.cpp
)
# Without PostgreSQL only some cases run. If they pass it is a skip, otherwise a failure.
set_tests_properties(unit.schema PROPERTIES SKIP_REGULAR_EXPRESSION "skipped: no PostgreSQL.*All tests passed")
target_link_libraries(unit_schema PRIVATE nlohmann_json::nlohmann_json repld_platform repld_process)
target_precompile_headers(unit_schema PRIVATE [["async/asio.hpp"]])
