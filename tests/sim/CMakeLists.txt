# SPDX-License-Identifier: MIT
# Clusters of Serf nodes on a virtual clock: a library, the program regsim, and tests.
file(GLOB sim_sources CONFIGURE_DEPENDS cluster/*.c scenario/*.c)
add_library(rf_sim STATIC ${sim_sources} plot.c report.c run.c watch.c)
target_link_libraries(rf_sim PUBLIC rf_test_support rf_bench rf_gossip rf_core PkgConfig::RF_JANSSON m)
target_compile_definitions(rf_sim PUBLIC RF_REPORT_SCRIPT="${PROJECT_SOURCE_DIR}/bench/scripts/report.py")
# Programs that link it have their allocations counted: cluster/alloc.c.
target_link_options(rf_sim INTERFACE LINKER:--wrap=malloc LINKER:--wrap=calloc LINKER:--wrap=realloc
                    LINKER:--wrap=free)

# RF_SIM_SEED=<n> runs one seed of your choice.
add_executable(test_sim_cluster test_cluster.c)
set_target_properties(test_sim_cluster PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(test_sim_cluster PRIVATE rf_sim rf_cmocka)
add_test(NAME sim.cluster COMMAND test_sim_cluster)
set_tests_properties(sim.cluster PROPERTIES TIMEOUT 900 LABELS sim)

# RF_SIM_SEEDS=<n> runs that many random histories.
add_executable(test_sim_churn test_churn.c)
set_target_properties(test_sim_churn PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(test_sim_churn PRIVATE rf_sim rf_cmocka)
add_test(NAME sim.churn COMMAND test_sim_churn)
set_tests_properties(sim.churn PROPERTIES TIMEOUT 900 LABELS sim)
add_test(NAME sim.churn_1000_seeds COMMAND test_sim_churn)
set_tests_properties(sim.churn_1000_seeds PROPERTIES TIMEOUT 3600 LABELS sim ENVIRONMENT RF_SIM_SEEDS=1000)

add_executable(regsim regsim.c)
set_target_properties(regsim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(regsim PRIVATE rf_sim)
if(NOT RF_SANITIZE)
    target_link_libraries(regsim PRIVATE mimalloc) # as the registry has it
endif()

add_executable(test_sim_storm test_storm.c)
set_target_properties(test_sim_storm PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(test_sim_storm PRIVATE rf_sim rf_cmocka)
add_test(NAME sim.storm COMMAND test_sim_storm)
set_tests_properties(sim.storm PROPERTIES TIMEOUT 900 LABELS sim)

add_executable(test_sim_leases leases/bounds.c leases/run.c leases/test_leases.c)
set_target_properties(test_sim_leases PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(test_sim_leases PRIVATE rf_registry rf_cmocka)
add_test(NAME sim.leases COMMAND test_sim_leases)
set_tests_properties(sim.leases PROPERTIES TIMEOUT 900 LABELS sim)
add_test(NAME sim.leases_1000_seeds COMMAND test_sim_leases)
set_tests_properties(sim.leases_1000_seeds PROPERTIES TIMEOUT 1800 LABELS sim ENVIRONMENT RF_SIM_SEEDS=1000)

add_executable(test_sim_hosts leases/test_hosts.c)
set_target_properties(test_sim_hosts PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(test_sim_hosts PRIVATE rf_rules rf_cmocka)
add_test(NAME sim.hosts COMMAND test_sim_hosts)
set_tests_properties(sim.hosts PROPERTIES TIMEOUT 900 LABELS sim)

# tests/system/conformance/test_replay.py gives this program many more histories.
add_executable(replay_rules handover/calls.c handover/host.c handover/replay.c handover/ring.c handover/words.c)
set_target_properties(replay_rules PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(replay_rules PRIVATE rf_client m)
target_link_options(replay_rules PRIVATE LINKER:--wrap=rf_clock_sleep LINKER:--wrap=malloc LINKER:--wrap=calloc
                    LINKER:--wrap=realloc LINKER:--wrap=aligned_alloc LINKER:--wrap=posix_memalign)
add_test(NAME sim.handover COMMAND replay_rules ${CMAKE_CURRENT_SOURCE_DIR}/handover/recording.txt)
set_tests_properties(sim.handover PROPERTIES TIMEOUT 900 LABELS sim)

# Few seeds and small clusters; docs/internals/benchmarks.md has the commands behind the figures.
function(regsim_test name)
    add_test(NAME sim.${name} COMMAND regsim ${ARGN})
    set_tests_properties(sim.${name} PROPERTIES TIMEOUT 900 LABELS sim)
endfunction()
regsim_test(steady --scenario steady --members 128 --duration 300s)
regsim_test(crash --scenario crash --seeds 20)
regsim_test(refused --scenario refused --seeds 20)
regsim_test(update --scenario update --members 128)
regsim_test(epidemic --scenario epidemic --members 100 --seeds 30)
regsim_test(bootstrap --scenario bootstrap --members 128)
rf_label(full "_[0-9]+_seeds$")
