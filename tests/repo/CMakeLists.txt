# SPDX-License-Identifier: MIT
# Programs with deliberate faults, for test_sanitizers.py.
if(RF_SANITIZE MATCHES address)
    add_executable(leaky leaky.c)
    target_link_libraries(leaky PRIVATE rf_cmocka)
    add_executable(faulty faulty.c)
    set_target_properties(leaky faulty PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endif()
