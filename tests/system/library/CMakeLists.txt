# SPDX-License-Identifier: MIT
# libregfast as its users have it: against real servers and lying ones.
foreach(name test_client test_cluster_state test_failover test_handover test_lies test_network test_threads test_watching)
    add_executable(${name} ${name}.c)
    target_link_libraries(${name} PRIVATE rf_client rf_net rf_gossip rf_core rf_cmocka
                          Threads::Threads)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endforeach()
foreach(name client failover watching)
    foreach(io uring epoll)
        add_test(NAME library.${name}_${io} COMMAND test_${name} ${io})
        set_tests_properties(library.${name}_${io} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300
                             LABELS "library;threads;realtime")
    endforeach()
endforeach()
add_test(NAME library.lies COMMAND test_lies)
foreach(name cluster_state handover network threads)
    add_test(NAME library.${name} COMMAND test_${name} auto)
endforeach()
set_tests_properties(library.lies library.cluster_state library.handover library.network library.threads
                     PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300 LABELS "library;threads;realtime")

# For test_host_process.py.
add_executable(host_process host_process.c)
target_link_libraries(host_process PRIVATE rf_client)
set_target_properties(host_process PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

# For test_newer_library.py, which also runs it with another libregfast.so.
if(NOT RF_SANITIZE) # mold cannot link the shared library with the sanitizers' static runtimes
    add_executable(whole_api whole_api.c)
    target_link_libraries(whole_api PRIVATE regfast)
    set_target_properties(whole_api PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endif()
