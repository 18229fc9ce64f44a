add_library(repld_import STATIC
  commit_mode.cpp
  conf_line.cpp
  http_get.cpp
  move_plan.cpp
  patroni_api.cpp
  patroni_conf.cpp
  patroni_file.cpp
  patroni_host.cpp
  patroni_options.cpp
  patroni_plan.cpp
  patroni_steps.cpp
  patroni_units.cpp
  patroni_yaml.cpp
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
  PRIVATE repld_logging repld_platform repld_schema repld_yaml OpenSSL::SSL)
