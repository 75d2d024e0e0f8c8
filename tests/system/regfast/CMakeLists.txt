# SPDX-License-Identifier: MIT
# regfast from outside, against a server whose catalog is known.
add_executable(serve serve.c)
target_link_libraries(serve PRIVATE rf_net rf_core)
set_target_properties(serve PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
