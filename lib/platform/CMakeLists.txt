add_library(repld_platform STATIC
  boottime.cpp
  files.cpp
  host.cpp
  no_core.cpp
  os_error.cpp
  time_text.cpp
)
target_link_libraries(repld_platform PUBLIC repld_core repld_options)
