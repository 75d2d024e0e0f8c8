# SPDX-License-Identifier: MIT
# regfast from outside, against a server whose catalog is known.
add_executable(serve serve.c)
target_link_libraries(serve PRIVATE rf_net rf_core)
set_target_properties(serve PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

file(STRINGS terminal cases REGEX "^def (top|completion|lists)_[a-z0-9_]*\\(addr\\):$")
foreach(case ${cases})
    string(REGEX REPLACE "^def (.*)\\(addr\\):$" "\\1" case ${case})
    add_test(NAME regfast.${case}
             COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/terminal ${PROJECT_BINARY_DIR} ${case})
    set_tests_properties(regfast.${case} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300 LABELS regfast)
endforeach()

rf_tests_wait_in_real_time()
