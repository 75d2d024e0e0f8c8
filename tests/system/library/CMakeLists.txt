# SPDX-License-Identifier: MIT
# libregfast as its users have it: against real servers, against lying ones, installed.
foreach(name test_client test_contact test_failover test_lies test_network test_watching)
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
add_test(NAME library.contact COMMAND test_contact epoll)
add_test(NAME library.network COMMAND test_network epoll)
set_tests_properties(library.lies library.contact library.network PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300
                     LABELS "library;threads;realtime")

# Header, version script and both libraries name the same functions.
add_test(NAME library.symbols
         COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/symbols ${PROJECT_BINARY_DIR} ${PROJECT_SOURCE_DIR}
                 "${RF_SANITIZE}")
set_tests_properties(library.symbols PROPERTIES TIMEOUT 60 LABELS library)

# Installed somewhere else, found by pkg-config and by CMake, used from C and C++.
foreach(case pkg_config pkg_config_static cmake_package documents)
    add_test(NAME library.installed_${case}
             COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/installed ${PROJECT_BINARY_DIR} ${CMAKE_C_COMPILER}
                     "${RF_SANITIZE}" ${CMAKE_COMMAND} ${case})
    set_tests_properties(library.installed_${case} PROPERTIES TIMEOUT 120 LABELS library)
endforeach()

# The manual that is made from the header.
if(PYTHON3)
    add_test(NAME library.manual
             COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/manual ${PROJECT_BINARY_DIR} ${PROJECT_SOURCE_DIR}
                     ${CMAKE_C_COMPILER} ${CMAKE_COMMAND})
    set_tests_properties(library.manual PROPERTIES TIMEOUT 120 LABELS library)
endif()

# One test for each function examples_... of the script.
file(STRINGS examples cases REGEX "^examples_[a-z0-9_]*\\(\\)$")
foreach(case ${cases})
    string(REPLACE "()" "" case ${case})
    add_test(NAME library.${case}
             COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/examples ${PROJECT_BINARY_DIR} ${case})
    set_tests_properties(library.${case} PROPERTIES TIMEOUT 120 LABELS "library;realtime")
endforeach()

# The Python module. Not with the sanitizers, whose runtime the interpreter lacks.
if(PYTHON3 AND NOT RF_SANITIZE)
    add_test(NAME library.python
             COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/test_python.py ${PROJECT_BINARY_DIR})
    set_tests_properties(library.python PROPERTIES TIMEOUT 300 LABELS "library;realtime"
                         ENVIRONMENT "CC=${CMAKE_C_COMPILER}")
endif()
