# SPDX-License-Identifier: MIT
# Refuses an old toolchain. An old CMake reads this file too, so it uses no recent feature.

function(rf_require_version name version minimum)
    if(version VERSION_LESS minimum)
        message(FATAL_ERROR
            "regfast needs GCC 16 or Clang 22, CMake 4.4 and Python 3.15, but found ${name} ${version}. "
            "Put them into the PATH, set CC if that compiler is not your cc, and configure a new build directory. "
            "tools/install-toolchain fetches all three from conda-forge; see docs/install.md.")
    endif()
endfunction()

function(rf_require_compiler)
    if(CMAKE_C_COMPILER_ID STREQUAL GNU)
        rf_require_version(GCC ${CMAKE_C_COMPILER_VERSION} 16)
    else()
        rf_require_version(${CMAKE_C_COMPILER_ID} ${CMAKE_C_COMPILER_VERSION} 22)
    endif()
endfunction()

# Sets PYTHON3.
function(rf_require_python)
    find_program(PYTHON3 python3)
    execute_process(COMMAND ${PYTHON3} -V OUTPUT_VARIABLE version ERROR_QUIET)
    string(REGEX MATCH "[0-9.]+" version "${version}")
    if(NOT version)
        set(version "nowhere")
    endif()
    rf_require_version(Python ${version} 3.15)
endfunction()
