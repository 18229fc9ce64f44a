# Form of the code base; needs no compiled program.
set(python /usr/bin/python3 -B)
add_test(NAME tidy.rules COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/tidy.py ${PROJECT_SOURCE_DIR})
add_test(NAME tidy.format COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/clang_format.py ${PROJECT_SOURCE_DIR})
add_test(NAME tidy.self COMMAND ${python} -m unittest discover -s ${CMAKE_CURRENT_SOURCE_DIR} -p *_test.py)
add_test(NAME tidy.clang COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/clang_tidy.py --build ${PROJECT_BINARY_DIR} --jobs 2)
add_test(NAME tidy.alerts COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/alerts.py ${PROJECT_SOURCE_DIR})
set_tests_properties(tidy.rules tidy.format tidy.self tidy.clang tidy.alerts PROPERTIES LABELS tidy TIMEOUT 300 SKIP_RETURN_CODE 77)
# It computes without a pause, as unit.core does.
set_tests_properties(tidy.rules PROPERTIES PROCESSORS 2)
# Longer than its own limit, at which it lists the files that are left.
set_tests_properties(tidy.clang PROPERTIES TIMEOUT 1920)
