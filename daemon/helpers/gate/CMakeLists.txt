# Recovery starts it for every file, so it is small and needs no libpq.
add_executable(repld-gate background_fetch.cpp inspection.cpp main.cpp ${PROJECT_SOURCE_DIR}/lib/process/proc_table.cpp)
target_link_libraries(repld-gate PRIVATE repld_pgfiles repld_platform repld_version)
# The daemon looks for it in its own directory.
set_target_properties(repld-gate PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/daemon UNITY_BUILD OFF)
install(TARGETS repld-gate RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
