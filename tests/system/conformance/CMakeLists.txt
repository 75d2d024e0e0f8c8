# SPDX-License-Identifier: MIT
add_executable(conformance_driver drivers/driver.c)
target_include_directories(conformance_driver PRIVATE ${PROJECT_SOURCE_DIR}/client/c)
target_link_libraries(conformance_driver PRIVATE rf_client rf_gossip rf_core Threads::Threads)
set_target_properties(conformance_driver PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
