# SPDX-License-Identifier: MIT
# By default short enough for every run; by hand: churn --seconds 30.
add_executable(churn churn.c)
set_target_properties(churn PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(churn PRIVATE rf_core Threads::Threads)
foreach(placement v2 crc32)
    add_test(NAME soak.churn_${placement} COMMAND churn --seconds 3 --placement ${placement})
    add_test(NAME soak.churn_cache_${placement} COMMAND churn --seconds 3 --placement ${placement} --cache)
    set_tests_properties(soak.churn_${placement} soak.churn_cache_${placement}
                         PROPERTIES TIMEOUT 120 LABELS "soak;threads")
endforeach()
if(CMAKE_BUILD_TYPE STREQUAL Debug) # others do not overwrite what they free
    add_test(NAME soak.churn_notices_a_freed_catalog COMMAND churn --seconds 20 --fault)
    set_tests_properties(soak.churn_notices_a_freed_catalog
        PROPERTIES TIMEOUT 120 LABELS "soak;threads"
        # Who notices first depends: a check, an assertion, a sanitizer.
        PASS_REGULAR_EXPRESSION "churn: (seed [0-9]+|noticed)|runtime error: |Sanitizer: ")
endif()

add_executable(hazard hazard.c)
set_target_properties(hazard PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(hazard PRIVATE rf_core Threads::Threads)
add_test(NAME soak.hazard COMMAND hazard --seconds 3)
add_test(NAME soak.hazard_fences COMMAND hazard --seconds 3 --fences)
add_test(NAME soak.hazard_notices_a_freed_value COMMAND hazard --seconds 20 --fault)
set_tests_properties(soak.hazard soak.hazard_fences soak.hazard_notices_a_freed_value
                     PROPERTIES TIMEOUT 120 LABELS "soak;threads")
set_tests_properties(soak.hazard_notices_a_freed_value PROPERTIES
                     PASS_REGULAR_EXPRESSION "hazard: word|Sanitizer: ")

add_executable(queue_relay queue_relay.c)
set_target_properties(queue_relay PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(queue_relay PRIVATE rf_core Threads::Threads)
add_test(NAME soak.queue_relay COMMAND queue_relay)
set_tests_properties(soak.queue_relay PROPERTIES TIMEOUT 120 LABELS "soak;threads")

# These provoke a sanitizer's report: it is theirs, and not for who counts reports (tools/test-count.sh).
foreach(test churn_notices_a_freed_catalog hazard_notices_a_freed_value)
    if(TEST soak.${test})
        set_tests_properties(soak.${test} PROPERTIES ENVIRONMENT
            "ASAN_OPTIONS=log_path=stderr;UBSAN_OPTIONS=log_path=stderr;TSAN_OPTIONS=log_path=stderr")
    endif()
endforeach()

# By default short and slow enough for every run; by hand: garbage 30 100000.
add_executable(garbage garbage.c)
set_target_properties(garbage PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(garbage PRIVATE rf_fixture)
foreach(kind plain keyed)
    set(arguments 3 20000)
    if(kind STREQUAL keyed)
        list(APPEND arguments keyed)
    endif()
    add_test(NAME interop.garbage_${kind} COMMAND garbage ${arguments})
    set_tests_properties(interop.garbage_${kind} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 120
                         LABELS interop)
endforeach()

# By default short enough for every run; by hand: lookups rolling 600 build/release/bin/registry.
add_executable(lookups lookups.c lookups_cluster.c lookups_oracle.c)
set_target_properties(lookups PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(lookups PRIVATE rf_fixture rf_client)
foreach(part local rolling killed)
    add_test(NAME interop.soak_lookups_${part} COMMAND lookups ${part} 8 $<TARGET_FILE:registry> 1000)
    set_tests_properties(interop.soak_lookups_${part} PROPERTIES TIMEOUT 240 LABELS interop)
endforeach()

# For rolling_restart.
add_executable(cache_load cache_load.c)
target_link_libraries(cache_load PRIVATE rf_client Threads::Threads m)
add_library(shared_clock MODULE shared_clock.c)
set_target_properties(cache_load shared_clock PROPERTIES
                      RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests
                      LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

rf_label(realtime "^interop")
rf_label(full "^interop")
