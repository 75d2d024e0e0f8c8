# SPDX-License-Identifier: MIT
# Programs that need real sockets, threads and other programs. Label `driver`: only our own nodes;
# label `interop`: real serf agents (Debian package serf; without it they are skipped by 77).
add_library(rf_fixture STATIC nodes.c fixture.c)
target_link_libraries(rf_fixture PUBLIC rf_gossip rf_core rf_cmocka PkgConfig::RF_JANSSON
                      Threads::Threads)

function(rf_interop_program name)
    add_executable(${name} ${name}.c)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
    target_link_libraries(${name} PRIVATE rf_fixture rf_client)
endfunction()

rf_interop_program(test_resolver)
add_test(NAME driver.resolver COMMAND test_resolver)
set_tests_properties(driver.resolver PROPERTIES TIMEOUT 120 LABELS driver)

rf_interop_program(test_fixture)
add_test(NAME driver.fixture COMMAND test_fixture)
set_tests_properties(driver.fixture PROPERTIES TIMEOUT 120 LABELS driver)

rf_interop_program(test_driver)
add_test(NAME driver.sockets COMMAND test_driver)
set_tests_properties(driver.sockets PROPERTIES TIMEOUT 300 LABELS driver)
add_test(NAME driver.ipv6 COMMAND test_driver ipv6)
set_tests_properties(driver.ipv6 PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 60 LABELS driver)

rf_interop_program(test_hostile)
add_test(NAME driver.hostile COMMAND test_hostile)
set_tests_properties(driver.hostile PROPERTIES TIMEOUT 120 LABELS driver)
add_test(NAME interop.hostile COMMAND test_hostile agents)
set_tests_properties(interop.hostile PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 120 LABELS interop)

rf_interop_program(test_driver_nomem)
target_link_options(test_driver_nomem PRIVATE LINKER:--wrap=malloc LINKER:--wrap=calloc
                    LINKER:--wrap=realloc LINKER:--wrap=aligned_alloc)
add_test(NAME driver.nomem COMMAND test_driver_nomem)
set_tests_properties(driver.nomem PROPERTIES TIMEOUT 300 LABELS driver)

rf_interop_program(test_register)
add_test(NAME driver.register COMMAND test_register $<TARGET_FILE:registry>
                                      $<TARGET_FILE:regfast_program>)
set_tests_properties(driver.register PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300 LABELS driver
                                                COST 60)

rf_interop_program(test_restart)
add_test(NAME driver.restart COMMAND test_restart $<TARGET_FILE:registry>
                                     $<TARGET_FILE:regfast_program>)
set_tests_properties(driver.restart PROPERTIES TIMEOUT 300 LABELS driver)

rf_interop_program(test_keys)
add_test(NAME driver.keys COMMAND test_keys own)
set_tests_properties(driver.keys PROPERTIES TIMEOUT 300 LABELS driver)
add_test(NAME interop.keys COMMAND test_keys serf)
set_tests_properties(interop.keys PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300 LABELS interop)

rf_interop_program(test_serf)
foreach(part join leave query quiet)
    add_test(NAME interop.serf_${part} COMMAND test_serf ${part})
    set_tests_properties(interop.serf_${part} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300
                         LABELS interop)
endforeach()

rf_interop_program(test_operators)
foreach(part forget rest)
    add_test(NAME interop.operators_${part}
             COMMAND test_operators ${part} $<TARGET_FILE:registry> $<TARGET_FILE:regfast_program>)
    set_tests_properties(interop.operators_${part} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300
                         LABELS interop)
endforeach()

# The whole registry, on each engine. The quiet minute has one registry of either engine. The longest
# tests have a COST, so that they start first where tests run side by side.
rf_interop_program(test_registry)
function(rf_registry_test name)
    add_test(NAME interop.${name} COMMAND test_registry ${ARGN} $<TARGET_FILE:registry>
                                          $<TARGET_FILE:regfast_program>)
    set_tests_properties(interop.${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300 LABELS interop)
endfunction()
rf_registry_test(registry_uring services uring)
rf_registry_test(registry_epoll services epoll)
rf_registry_test(registry_quiet quiet auto)
rf_registry_test(registry_behave behave auto)
set_tests_properties(interop.registry_quiet interop.serf_quiet interop.registry_uring interop.registry_epoll
                     PROPERTIES COST 60)

# These assert that no healthy member is suspected, or that something happens within a bound.
rf_label(realtime "^interop|^driver.(sockets|hostile|nomem|register|keys|restart)")
# registry_uring and registry_epoll also take a minute, but --extended is to meet agents on both engines.
rf_label(full "quiet|behave|operators_rest")
