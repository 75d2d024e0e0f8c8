# SPDX-License-Identifier: MIT
# HTTP and gRPC from outside, with real processes.

# rf_api_test(NAME LABEL ENGINE...): test_NAME.py becomes the test api.NAME.ENGINE. Tests with the label
# `interop` run in one build only. Only the system's Python finds the system's grpcio.
function(rf_api_test name label)
    foreach(engine ${ARGN})
        add_test(NAME api.${name}.${engine}
                 COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py ${PROJECT_BINARY_DIR} ${engine})
        set_tests_properties(api.${name}.${engine} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 600 LABELS ${label})
    endforeach()
endfunction()

# Real clients.
rf_api_test(go_client interop auto)
rf_api_test(grpc_clients interop auto)
rf_api_test(rolling_restart interop uring epoll)
rf_api_test(prometheus interop auto)
rf_api_test(routes threads uring epoll)
rf_api_test(moving interop auto)
rf_api_test(import interop auto)
rf_api_test(placements interop auto)
rf_api_test(hostile interop uring epoll)
rf_api_test(guests interop auto)

rf_api_test(dns threads auto)

rf_api_test(bench interop auto)

# The registry as a service of the system.
rf_api_test(configuration interop auto)
rf_api_test(systemd interop uring epoll)

# The shard examples. Python lacks the sanitizers' runtime, so under them all workers are in C.
if(RF_SANITIZE)
    set(shard_case test_c)
    set(shard_label interop)
else()
    set(shard_case test_c_beside_python)
    set(shard_label library)
endif()
add_test(NAME library.shard COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/test_shard.py
                                    ${PROJECT_BINARY_DIR} auto Shard.${shard_case})
set_tests_properties(library.shard PROPERTIES TIMEOUT 600 LABELS ${shard_label})

# regfast run, and checks.
rf_api_test(run interop auto)

# The web page.
rf_api_test(page interop auto)
rf_api_test(page_routes threads auto)

rf_tests_wait_in_real_time()
