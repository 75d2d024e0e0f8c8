# SPDX-License-Identifier: MIT
# mold links the many test programs in a fifth of the time. Installed programs keep the system's linker.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=mold RF_HAS_MOLD)
if(RF_HAS_MOLD)
    add_link_options(-fuse-ld=mold LINKER:--no-threads)
endif()
add_compile_options($<$<CONFIG:Release>:-g1>) # lines only; the preset dev is for the debugger

# What several test programs share.
file(GLOB support_sources CONFIGURE_DEPENDS support/*.c)
list(FILTER support_sources EXCLUDE REGEX "/failed\\.c$")
add_library(rf_test_support STATIC ${support_sources})
target_link_libraries(rf_test_support PUBLIC rf_gossip rf_core resolv)
target_compile_definitions(rf_test_support PRIVATE RF_TESTS_DIR="${CMAKE_CURRENT_SOURCE_DIR}")

# What each program with cmocka links.
add_library(rf_cmocka INTERFACE)
target_link_libraries(rf_cmocka INTERFACE PkgConfig::RF_CMOCKA)
if(RF_CMOCKA_VERSION VERSION_LESS 2) # which deprecates the old name
    target_compile_definitions(rf_cmocka INTERFACE assert_uint_in_range=assert_in_range)
endif()
if(RF_SANITIZE MATCHES address)
    add_library(rf_test_failed STATIC support/failed.c)
    target_link_libraries(rf_cmocka INTERFACE rf_test_failed)
    target_link_options(rf_cmocka INTERFACE LINKER:--wrap=_cmocka_run_group_tests)
endif()

# One cmocka program per module, in the room of that module: tests/unit/core/ring/test_arcs.c is the
# program test_core_ring_arcs and the test unit.core.ring.arcs.
file(GLOB_RECURSE unit_sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/unit CONFIGURE_DEPENDS unit/test_*.c)
foreach(source ${unit_sources})
    file(STRINGS unit/${source} uses_threads REGEX "include <pthread.h>")
    if(RF_SANITIZE STREQUAL thread AND NOT uses_threads)
        continue() # there is nothing for it to find
    endif()
    string(REGEX REPLACE "(^|/)test_([^/]*)\\.c$" "\\1\\2" module ${source})
    string(REPLACE "/" "." module ${module})
    string(REPLACE "." "_" name test_${module})
    add_executable(${name} unit/${source})
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
    target_link_libraries(${name} PRIVATE rf_test_support rf_registry rf_bench rf_client rf_net rf_gossip rf_core rf_cmocka Threads::Threads m)
    target_compile_definitions(${name} PRIVATE RF_TESTS_DIR="${CMAKE_CURRENT_SOURCE_DIR}")
    # At -O2, the test's own file costs more to compile than it saves. The libraries under test keep -O2.
    target_compile_options(${name} PRIVATE $<$<CONFIG:Release>:-O1>)
    if(name MATCHES "_nomem$") # these let allocations fail: tests/support/failing_alloc.h
        target_link_options(${name} PRIVATE LINKER:--wrap=malloc LINKER:--wrap=calloc
            LINKER:--wrap=realloc LINKER:--wrap=aligned_alloc LINKER:--wrap=posix_memalign)
    endif()
    add_test(NAME unit.${module} COMMAND ${name})
    set_tests_properties(unit.${module} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 900)
    if(uses_threads)
        set_property(TEST unit.${module} PROPERTY LABELS unit threads)
    else()
        set_property(TEST unit.${module} PROPERTY LABELS unit)
    endif()
endforeach()
if(TARGET test_core_lease_outage)
    target_link_options(test_core_lease_outage PRIVATE LINKER:--wrap=rf_lease_hosts_add)
endif()
foreach(name test_net_store_log_file test_net_source_lease_snapshot_nomem) # tests/support/failing_disk.h
    target_link_options(${name} PRIVATE LINKER:--wrap=write)
endforeach()
if(TARGET test_client_connection_registries)
    target_link_options(test_client_connection_registries PRIVATE LINKER:--wrap=rf_source_toward)
endif()
target_link_options(test_net_store_log_file PRIVATE LINKER:--wrap=calloc LINKER:--wrap=realloc)

# rf_label(LABEL REGEX): adds the label to the matching tests of the calling directory.
# docs/internals/testing.md explains `full` and `realtime`.
function(rf_label label regex)
    get_property(tests DIRECTORY PROPERTY TESTS)
    list(FILTER tests INCLUDE REGEX ${regex})
    set_property(TEST ${tests} APPEND PROPERTY LABELS ${label})
    set_property(GLOBAL APPEND PROPERTY RF_TESTS_LABELED_${label} ${tests})
endfunction()
if(NOT RF_SANITIZE)
    add_test(NAME long.core.balance.rebalancer COMMAND test_core_balance_rebalancer 5)
    rf_label(full "^long.core")
endif()
rf_label(realtime "connection.dial$|snapshot_file$")
if(RF_SANITIZE)
    rf_label(full "vectors_broken$|replica.replica$|ring.property$")
endif()

if(NOT RF_SANITIZE STREQUAL thread) # these have no threads
    foreach(area repo sim fuzz)
        add_subdirectory(${area})
    endforeach()
endif()
foreach(area system/server system/library system/conformance system/failures system/regfast interop
             system/programs soak)
    add_subdirectory(${area})
endforeach()

# A bare ctest runs only the tests of the plain tools/test, because all tests together take hours. Before
# CMake 3.28, the labels of another directory's tests cannot be read, so this goes by their names.
get_property(directories DIRECTORY PROPERTY SUBDIRECTORIES)
get_property(slow_tests GLOBAL PROPERTY RF_TESTS_LABELED_full)
foreach(directory ${directories})
    get_property(tests DIRECTORY ${directory} PROPERTY TESTS)
    list(FILTER tests EXCLUDE REGEX "^(sim\\.|fuzz\\.replay_)")
    list(APPEND slow_tests ${tests})
endforeach()
configure_file(CTestCustom.cmake.in ${PROJECT_BINARY_DIR}/CTestCustom.cmake @ONLY)
