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
rf_api_test(routes threads uring epoll)
rf_api_test(hostile interop uring epoll)







rf_tests_wait_in_real_time()
