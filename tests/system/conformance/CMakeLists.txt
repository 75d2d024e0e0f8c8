# SPDX-License-Identifier: MIT
foreach(name driver callers member)
    add_executable(conformance_${name} drivers/${name}.c)
    target_include_directories(conformance_${name} PRIVATE ${PROJECT_SOURCE_DIR}/client/c)
    target_link_libraries(conformance_${name} PRIVATE rf_client rf_gossip rf_core Threads::Threads)
    set_target_properties(conformance_${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endforeach()
