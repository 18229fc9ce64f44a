add_library(repld_import STATIC
  conf_line.cpp
  repmgr_conf.cpp
  repmgr_nodes.cpp
  repmgr_options.cpp
  repmgr_plan.cpp
  repmgr_schema.cpp
  repmgr_steps.cpp
  repmgr_yaml.cpp
)
target_link_libraries(repld_import
  PUBLIC repld_core repld_config repld_postgres repld_options
  PRIVATE repld_logging repld_schema)
target_link_libraries(repld_import PRIVATE spdlog::spdlog)  # for its fmt
