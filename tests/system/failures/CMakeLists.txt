# SPDX-License-Identifier: MIT
add_executable(counter counter/counter.c)
target_include_directories(counter PRIVATE ${PROJECT_SOURCE_DIR}/client/c)
target_link_libraries(counter PRIVATE rf_client rf_gossip rf_core Threads::Threads)
set_target_properties(counter PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
