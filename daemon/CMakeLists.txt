file(READ report/status/page.html REPLD_STATUS_PAGE)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS report/status/page.html)
configure_file(report/status/page_text.hpp.in ${CMAKE_CURRENT_BINARY_DIR}/report/status/page_text.hpp @ONLY)

# A library plus main, so that tests link the same code.
repld_library(repld_daemon EXCLUDE "^(helpers/|main.cpp)"
  UNITS operations "node|policy|features/(archive|damage|hooks|lost_rows|metadata|peers|poolers|security|slots)")
target_include_directories(repld_daemon PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(repld_daemon PUBLIC repld_core repld_protocol repld_platform repld_logging
  repld_config repld_storage repld_process repld_net repld_postgres repld_schema repld_guard
  repld_import repld_api repld_operation repld_version repld_options)
# Most of the time goes to headers that all share.
target_precompile_headers(repld_daemon PRIVATE [["async/asio.hpp"]] <nlohmann/json.hpp>
  <filesystem> <spdlog/fmt/fmt.h> [["config/host_config.hpp"]] [["core/node.hpp"]]
  [["net/peer_mesh.hpp"]])

# Built and installed where it always was.
add_subdirectory(helpers/guard ${PROJECT_BINARY_DIR}/guard)
add_subdirectory(helpers/gate)

add_executable(repld main.cpp)
target_link_libraries(repld PRIVATE repld_daemon CLI11::CLI11)
# It is of little use without those.
add_dependencies(repld repld-gate repld-guard)
install(TARGETS repld RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
