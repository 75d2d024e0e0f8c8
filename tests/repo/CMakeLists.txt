# SPDX-License-Identifier: MIT
# Tests of the source tree itself and of its scripts.
add_test(NAME repo.includes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/includes ${PROJECT_SOURCE_DIR})
add_test(NAME repo.includes_can_fail COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/includes_can_fail)
add_test(NAME repo.rooms COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/rooms ${PROJECT_SOURCE_DIR})
add_test(NAME repo.circles COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/circles ${PROJECT_BINARY_DIR})
add_test(NAME repo.format COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/format ${PROJECT_SOURCE_DIR})
add_test(NAME repo.test_count COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_count)
add_test(NAME repo.test_usage COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_usage)
add_test(NAME repo.test_crash COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_crash)
add_test(NAME repo.test_apt_lock COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_apt_lock)
if(RF_SANITIZE MATCHES address)
    add_executable(leaky leaky.c)
    target_link_libraries(leaky PRIVATE rf_cmocka)
    add_test(NAME repo.test_leaks COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_leaks $<TARGET_FILE:leaky>)
    set_tests_properties(repo.test_leaks PROPERTIES TIMEOUT 600 LABELS repo)
endif()
if(RF_SANITIZE STREQUAL "address,undefined")
    add_executable(faulty faulty.c)
    add_test(NAME repo.test_reports COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_reports $<TARGET_FILE:faulty>)
    set_tests_properties(repo.test_reports PROPERTIES TIMEOUT 600) # no label `repo`: both compilers run it
endif()
set_tests_properties(repo.includes repo.includes_can_fail repo.rooms repo.circles repo.format
                     repo.test_count repo.test_usage repo.test_crash repo.test_apt_lock
                     PROPERTIES TIMEOUT 600 LABELS repo)
