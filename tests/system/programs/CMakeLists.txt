# SPDX-License-Identifier: MIT
# The programs from outside, as a user has them.
add_executable(without_uring without_uring.c)
set_target_properties(without_uring PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

add_executable(old_kernel old_kernel.c)
set_target_properties(old_kernel PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

add_executable(without_ipv6 without_ipv6.c)
set_target_properties(without_ipv6 PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

add_executable(stuck_disk stuck_disk.c)
set_target_properties(stuck_disk PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

add_library(host_faults MODULE host_faults.c)
set_target_properties(host_faults PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

add_library(old_uring MODULE old_uring.c)
set_target_properties(old_uring PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(old_uring PRIVATE PkgConfig::RF_URING)

add_executable(lying_registry lying_registry.c)
set_target_properties(lying_registry PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(lying_registry PRIVATE rf_core)

add_executable(warm_registry warm_registry.c ${PROJECT_SOURCE_DIR}/tools/registry/main.c)
set_target_properties(warm_registry PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(warm_registry PRIVATE rf_registry)
target_link_options(warm_registry PRIVATE LINKER:--wrap=rf_leases_new)
if(NOT RF_SANITIZE)
    target_link_libraries(warm_registry PRIVATE mimalloc)
endif()

add_executable(stop_in_load stop_in_load.c)
set_target_properties(stop_in_load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(stop_in_load PRIVATE rf_core)

add_executable(watch_group watch_group.c)
set_target_properties(watch_group PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(watch_group PRIVATE rf_core)

add_executable(test_reconciler_thread test_reconciler_thread.c fake_gossip.c)
set_target_properties(test_reconciler_thread PROPERTIES
                      RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(test_reconciler_thread PRIVATE rf_registry rf_cmocka Threads::Threads)
target_link_options(test_reconciler_thread PRIVATE
                    LINKER:--wrap=malloc,--wrap=rf_ring_job_run,--wrap=rf_clock_ns)
add_test(NAME programs.reconciler_thread COMMAND test_reconciler_thread)
set_tests_properties(programs.reconciler_thread PROPERTIES TIMEOUT 300 LABELS "programs;threads")
