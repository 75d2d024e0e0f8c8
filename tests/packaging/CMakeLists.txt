# SPDX-License-Identifier: MIT
# The rest of this folder needs root and minutes: see README.md.
if(NOT RF_SANITIZE) # a sanitizer adds calls of its own to the programs
    add_test(NAME packaging.recipes COMMAND ${PYTHON3} -B ${CMAKE_CURRENT_SOURCE_DIR}/test_recipes.py
                                            $<TARGET_FILE:registry> $<TARGET_FILE:regfast_program>)
    set_tests_properties(packaging.recipes PROPERTIES TIMEOUT 600 LABELS packaging)
endif()
